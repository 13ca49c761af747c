package duties

import (
	"context"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/simulate"
	"github.com/mainstay-cluster/mainstay/state"
)

// simulateEffect is gitsync's Simulator. It lets the forecast run first, because the scheduler is waiting for it.
func simulateEffect(before *state.Snapshot, desired []plan.Desired, p *plan.Plan, deletes []string) gitsync.Simulation {
	effect := simulate.Effect(before, Simulated(), desired, p, deletes)
	start := time.Now().Add(simulate.MaxForecastTime)
	return func(ctx context.Context) (plan.Report, error) {
		select {
		case <-time.After(time.Until(start)):
			return effect(ctx)
		case <-ctx.Done():
			return plan.Report{}, context.Cause(ctx)
		}
	}
}
