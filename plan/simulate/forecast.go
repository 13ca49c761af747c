package simulate

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The scheduler binds nothing while it waits for a forecast. These limits keep that wait short.
const (
	maxForecastWork = 1000   // changed objects, plus the Pods of changed workloads
	maxForecastPods = 10_000 // total Pods in the cluster
	// MaxForecastTime is how long a forecast may take.
	MaxForecastTime = time.Second
)

// Forecaster returns a function that predicts where the Pods of a commit will be scheduled, as Run does. p is the plan
// computed from desired and snap. The result is nil if the commit cannot create Pods, or is too large to simulate in
// time.
func Forecaster(snap *state.Snapshot, cluster Cluster, desired []plan.Desired, p *plan.Plan) sched.Forecaster {
	if !controllersRunning(snap) {
		return nil // Controllers are not running yet, and more nodes may join before they start.
	}
	if !slices.ContainsFunc(p.Changes, mayCreatePods) ||
		estimateWork(p) > maxForecastWork || state.Len[*corev1.Pod](snap) > maxForecastPods {
		return nil
	}
	commit := Commit{Transfers: p.TransferTrailers(), Intent: p.Intent()}
	return func(ctx context.Context) sched.Forecast {
		ctx, cancel := context.WithTimeout(ctx, MaxForecastTime)
		defer cancel()
		var forecast sched.Forecast
		err := runOnFork(ctx, snap, cluster, func(ctx context.Context, f *fork) (err error) {
			forecast, err = f.forecast(ctx, desired, commit)
			return err
		})
		if err != nil {
			return sched.Forecast{} // The scheduler places the Pods without a forecast.
		}
		return forecast
	}
}

// controllersRunning reports whether the cluster has finished starting or recovering.
func controllersRunning(r state.Reader) bool {
	cluster := tables.Cluster(r)
	return cluster != nil && cluster.Status.Revision != "" && !object.IsRecovering(cluster)
}

// mayCreatePods reports whether a change may lead to new Pods.
func mayCreatePods(c plan.Change) bool {
	return c.Action != plan.Record && (c.Kind.Workload != nil || c.Kind.Kind == "Pod" || c.Kind.Kind == "Node")
}

// estimateWork estimates how much there is to simulate.
func estimateWork(p *plan.Plan) (n int) {
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Action == plan.Record {
			continue // the object has only moved in the repository
		}
		n++
		if c.After != nil && c.Kind.Workload != nil {
			n += int(c.Kind.Workload.Rollout(c.After).Desired)
		}
	}
	return n
}

// resume sets up the controllers as if they had already reconciled the fork's state. This skips the initial
// reconciliation.
func (f *fork) resume() {
	f.runner = engine.NewSerialRunner(f.store, f.simulatedAgents())
	f.runner.Resume(f.store, f.Controllers)
}

// forecast takes the same steps as reportEffects.
func (f *fork) forecast(ctx context.Context, desired []plan.Desired, commit Commit) (sched.Forecast, error) {
	real := f.store.View()
	f.resume()
	if err := f.converge(ctx); err != nil {
		return sched.Forecast{}, err
	}
	if err := f.activate(ctx, real, desired, commit); err != nil {
		return sched.Forecast{}, err
	}
	if err := f.converge(ctx); err != nil {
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
