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
// on snap. If the commit is too large to simulate, the report says only that, in Pods.Unfinished.
func Effect(
	snap *state.Snapshot, cluster Cluster, desired []plan.Desired, p *plan.Plan,
) func(context.Context) (plan.Report, error) {
	switch n := p.Counts; {
	case n.Created+n.Changed+n.Replaced+n.Deleted == 0:
		return func(context.Context) (plan.Report, error) { return plan.Report{}, nil }
	case work(p) > maxEffectWork:
		why := notSimulated(fmt.Sprintf("it changes more than %d objects and Pods", maxEffectWork))
		return func(context.Context) (plan.Report, error) { return why, nil }
	}
	return func(ctx context.Context) (report plan.Report, err error) {
		limited, cancel := context.WithTimeout(ctx, maxEffectTime)
		defer cancel()
		err = onFork(limited, snap, cluster, func(ctx context.Context, f *fork) error {
			if controllersRun(snap) {
				f.resume()
			}
			return f.compare(ctx, desired, Commit{}, &report)
		})
		if err != nil && limited.Err() != nil && ctx.Err() == nil {
			return notSimulated(fmt.Sprintf("that takes more than %s", maxEffectTime)), nil
		}
		return report, err
	}
}

func notSimulated(why string) plan.Report {
	return plan.Report{Pods: plan.PodReport{Unfinished: "The commit was not simulated: " + why}}
}
