package plan

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Inventories are planned like declared objects. But no user has written them, so they are neither counted nor listed.

func isInventory(kind object.Kind) bool {
	return kind.Kind == "Inventory" && kind.Group == object.GroupVersion.Group
}

// ChartChange is a release that a plan installs, removes or gives another chart.
type ChartChange struct {
	Namespace string `json:"namespace"`
	Release   string `json:"release"`
	Chart     string `json:"chart"`
	From      string `json:"from,omitempty"` // the version before; "" if the release is new
	To        string `json:"to,omitempty"`   // the version after; "" if the release is removed
}

// String describes the change, as in "postgresql 16.0.1 -> 16.2.0".
func (c ChartChange) String() string {
	switch {
	case c.From == "":
		return c.Chart + " " + c.To + " is installed"
	case c.To == "":
		return c.Chart + " " + c.From + " is removed"
	}
	return c.Chart + " " + c.From + " -> " + c.To
}

// ChartChanges lists the releases whose chart or version a plan changes, sorted by namespace and name.
func ChartChanges(p Plan) (changes []ChartChange) {
	from, to := map[ChartChange]string{}, map[ChartChange]string{} // the versions, by the rest of the change
	add := func(versions map[ChartChange]string, obj object.Object) {
		if inventory, ok := obj.(*object.Inventory); ok {
			for _, r := range inventory.Spec.Releases {
				versions[ChartChange{Namespace: r.Namespace, Release: r.Name, Chart: r.Chart}] = r.Version
			}
		}
	}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Action != Record {
			add(from, c.Before)
			add(to, c.After)
		}
	}
	for change := range sets.KeySet(from).Union(sets.KeySet(to)) {
		change.From, change.To = from[change], to[change]
		if change.From != change.To {
			changes = append(changes, change)
		}
	}
	slices.SortFunc(changes, func(a, b ChartChange) int {
		return cmp.Or(
			cmp.Compare(a.Namespace, b.Namespace),
			cmp.Compare(a.Release, b.Release),
			cmp.Compare(a.Chart, b.Chart),
		)
	})
	return changes
}

// replaceInventory plans a changed Inventory. Only the loader sets its fields, so there is nothing to merge.
func replaceInventory(d *Desired, change *Change) {
	after := object.ShallowCopy(change.Before).(*object.Inventory)
	after.Spec, after.Annotations = d.Object.(*object.Inventory).Spec, d.Object.GetAnnotations()
	change.Action, change.After = Update, after
}
