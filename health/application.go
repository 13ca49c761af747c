package health

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Application is the health of what an application deploys, including the applications that it declares.
type Application struct {
	State     State // the worst state of its workloads; Suspended only if all of them are
	Workloads int
	Healthy   int // how many workloads are Healthy or Suspended
	Worst     Ref // a workload in State, unless that is Healthy or Suspended
}

// Application returns the health of the application that an Inventory describes.
func (c *Checks) Application(r state.Reader, inventory *object.Inventory) Application {
	app, suspended := Application{State: Healthy}, 0
	for pending := []*object.Inventory{inventory}; len(pending) > 0; pending = pending[1:] {
		for child := range state.ListBy(r, tables.InventoriesByParent, state.KeyOf(pending[0]).String()) {
			pending = append(pending, child)
		}
		for _, m := range pending[0].Spec.Workloads {
			app.Workloads++
			ref := Ref{Kind: m.Kind, Namespace: m.Namespace, Name: m.Name}
			switch s := c.StateOf(ref); {
			case s == Suspended:
				suspended++
			case s == Healthy:
				app.Healthy++
			case s.Compare(app.State) > 0:
				app.State, app.Worst = s, ref
			}
		}
	}
	app.Healthy += suspended
	if suspended > 0 && suspended == app.Workloads {
		app.State = Suspended
	}
	return app
}
