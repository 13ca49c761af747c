package leader

import (
	"context"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/autoscaler"
	"github.com/mainstay-cluster/mainstay/controllers/autoscaler/vertical"
	"github.com/mainstay-cluster/mainstay/state"
)

// recoverScale gives a rebuilt cluster's autoscalers the number and the size of the Pods that are running.
func (r *Runner) recoverScale(ctx context.Context) error {
	err := r.Store.Mutate(ctx, func(tx *state.Txn) {
		autoscaler.Recover(tx)
		vertical.Recover(tx, time.Now())
	})
	if err != nil {
		return fmt.Errorf("recover the scale of autoscaled workloads: %w", err)
	}
	return nil
}
