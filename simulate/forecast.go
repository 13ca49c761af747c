package simulate

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The scheduler binds nothing while it waits for a forecast. These limits keep that wait short.
const (
	maxForecastWork = 1000   // objects that a commit changes, plus the Pods of the workloads among them
	maxForecastPods = 10_000 // in the cluster
	// MaxForecastTime is how long a forecast may take.
	MaxForecastTime = time.Second
)

// Forecaster returns a function that finds out where the Pods of a commit will go, as Run does. p is the plan of
// desired on snap. The result is nil if the commit moves no Pods, or is too large to simulate in time.
func Forecaster(snap *state.Snapshot, cluster Cluster, desired []plan.Desired, p *plan.Plan) sched.Forecaster {
	if !controllersRun(snap) {
		return nil // Controllers are not running yet, and more nodes may come first.
	}
	if !slices.ContainsFunc(p.Changes, movesPods) || work(p) > maxForecastWork || podCount(snap) > maxForecastPods {
		return nil
	}
	return func(ctx context.Context) sched.Forecast {
		ctx, cancel := context.WithTimeout(ctx, MaxForecastTime)
		defer cancel()
		var forecast sched.Forecast
		err := onFork(ctx, snap, cluster, func(ctx context.Context, f *fork) (err error) {
			forecast, err = f.forecast(ctx, desired)
			return err
		})
		if err != nil {
			return sched.Forecast{} // The scheduler decides by itself.
		}
		return forecast
	}
}

// controllersRun reports whether the cluster is past its start or its recovery.
func controllersRun(r state.Reader) bool {
	cluster := tables.Cluster(r)
	return cluster != nil && cluster.Status.Revision != "" && !object.IsRecovering(cluster)
}

// movesPods reports whether a change may lead to new Pods.
func movesPods(c plan.Change) bool {
	return c.Action != plan.Record && (c.Kind.Workload != nil || c.Kind.Kind == "Pod" || c.Kind.Kind == "Node")
}

// work estimates how much there is to simulate.
func work(p *plan.Plan) (n int) {
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Action == plan.Record {
			continue // the object has only moved in the repository
		}
		if n++; c.After != nil && c.Kind.Workload != nil {
			n += int(c.Kind.Workload.Rollout(c.After).Wanted)
		}
	}
	return n
}

// resume saves time by assuming that the controllers have seen the fork's state.
func (f *fork) resume() {
	f.settler = engine.NewSettler(f.store, agents())
	f.settler.Resume(f.store, f.Controllers)
}

// forecast takes the same steps as compare.
func (f *fork) forecast(ctx context.Context, desired []plan.Desired) (sched.Forecast, error) {
	f.resume()
	if err := f.settle(ctx); err != nil {
		return sched.Forecast{}, err
	}
	if err := f.activate(ctx, desired, Commit{}); err != nil {
		return sched.Forecast{}, err
	}
	if err := f.settle(ctx); err != nil {
		return sched.Forecast{}, err
	}
	after := f.store.View()
	return sched.Forecast{
		Nodes:     slices.Collect(state.List[*corev1.Node](after, "")),
		Bindings:  f.bindings,
		Preempted: f.preempted,
		Unplaced:  slices.Collect(state.ListBy(after, tables.PodsByNode, "")),
	}, nil
}
