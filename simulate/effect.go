package simulate

import (
	"context"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// A commit's effect is simulated while it rolls out. These limits keep the simulation from slowing the rollout down.
const (
	maxEffectWork = 2000 // objects that a commit changes, plus the Pods of the workloads among them
	maxEffectTime = 10 * time.Second
)

// Effect returns a function that reports what a commit does to Pods and volumes, as Run does. p is the plan of desired
// on snap, and deletes is as in Commit. If there is too much to simulate, the report says so in Pods.Unfinished.
func Effect(
	snap *state.Snapshot, cluster Cluster, desired []plan.Desired, p *plan.Plan, deletes []string,
) func(context.Context) (plan.Report, error) {
	deletes = undeclared(deletes, desired)
	skipped := func(why string) func(context.Context) (plan.Report, error) {
		return func(context.Context) (plan.Report, error) { return unsimulated(snap, deletes, why), nil }
	}
	switch n := p.Counts; {
	case n.Created+n.Changed+n.Replaced+n.Deleted == 0:
		return skipped("")
	case work(p) > maxEffectWork:
		return skipped(fmt.Sprintf("it changes more than %d objects and Pods", maxEffectWork))
	case podCount(snap) > maxForecastPods:
		return skipped(fmt.Sprintf("the cluster has more than %d Pods", maxForecastPods))
	}
	return func(ctx context.Context) (report plan.Report, err error) {
		limited, cancel := context.WithTimeout(ctx, maxEffectTime)
		defer cancel()
		err = onFork(limited, snap, cluster, func(ctx context.Context, f *fork) error {
			if controllersRun(snap) {
				f.resume()
			}
			return f.compare(ctx, desired, Commit{Deletes: deletes}, &report)
		})
		if err != nil && limited.Err() != nil && ctx.Err() == nil {
			return unsimulated(snap, deletes, fmt.Sprintf("the simulation took longer than %s", maxEffectTime)), nil
		}
		return report, err
	}
}

// unsimulated returns what is known without a simulation. why is "" if there is nothing to simulate.
func unsimulated(snap *state.Snapshot, deletes []string, why string) plan.Report {
	report := plan.Report{Volumes: released(snap, snap, deletes)}
	if why != "" {
		report.Pods.Unfinished = "The commit was not simulated: " + why
	}
	return report
}
