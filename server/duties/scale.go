package duties

import (
	"context"
	"fmt"

	"github.com/mainstay-cluster/mainstay/controllers/autoscaler"
	"github.com/mainstay-cluster/mainstay/state"
)

// recoverScale gives the autoscaled workloads of a rebuilt cluster the replicas that its nodes run.
func (d *Duties) recoverScale(ctx context.Context) error {
	_, err := d.Store.Update(ctx, func(tx *state.Txn) error {
		autoscaler.Recover(tx)
		return nil
	})
	if err != nil {
		return fmt.Errorf("recover the replicas of autoscaled workloads: %w", err)
	}
	return nil
}
