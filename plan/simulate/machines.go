package simulate

import (
	"context"
	"fmt"

	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/sched/nodepool"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// convergeWithMachines is like converge, but the node pools grow whenever everything else is idle. It ends because each
// pool has a maximum.
func (f *fork) convergeWithMachines(ctx context.Context) error {
	for hasGrown := true; hasGrown; {
		if err := f.converge(ctx); err != nil {
			return err
		}
		_, err := f.store.Update(ctx, func(tx *state.Txn) error {
			hasGrown = nodepool.Simulate(tx, f.now)
			return nil
		})
		if err != nil {
			return fmt.Errorf("add machines: %w", err)
		}
	}
	return nil
}

// reportMachines reports the machines that were added between two snapshots.
func reportMachines(report *effect.PodReport, before, after state.Reader) {
	cluster := tables.Cluster(after)
	if cluster == nil {
		return
	}
	report.NoNodeProvider = report.Unschedulable > 0 && len(cluster.Spec.NodePools) > 0 && !cluster.HasNodeProvider()
	for _, pool := range cluster.Spec.NodePools {
		machines := effect.AddedMachines{Pool: pool.Name, Max: int(ptr.Deref(pool.Max, 0))}
		for m := range state.List[*object.Machine](after, "") {
			if m.Spec.Pool != pool.Name || m.Status.Phase != object.MachineRunning {
				continue
			}
			machines.Total++
			if _, existed := state.Get[*object.Machine](before, state.KeyOf(m)); !existed {
				machines.Added++
			}
		}
		if machines.Added > 0 {
			report.Machines = append(report.Machines, machines)
		}
	}
}
