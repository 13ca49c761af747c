package leader

import (
	"context"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/state"
)

// simulateEffect is gitsync's Simulator. It delays the simulation so that the forecast can run first, because the
// scheduler is waiting for the forecast.
func (r *Runner) simulateEffect(
	before *state.Snapshot, desired []plan.Desired, p *plan.Plan, deletes []string,
) gitsync.Simulation {
	cluster := func() simulate.Cluster { return MeasuredSimulation(r.Usage) }
	run := simulate.Effect(before, cluster, desired, p, deletes)
	start := time.Now().Add(simulate.MaxForecastTime)
	return func(ctx context.Context) (effect.Report, error) {
		if !backoff.Sleep(ctx, time.Until(start)) {
			return effect.Report{}, context.Cause(ctx)
		}
		return run(ctx)
	}
}
