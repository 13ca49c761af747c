package plan

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/cluster/releases"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// writeInventory creates or updates an Inventory. Its releases keep what the cluster knows about them.
func (c *Change) writeInventory(tx *state.Txn) {
	old, exists := state.Get[*object.Inventory](tx, c.Key)
	next := releases.Replace(old, c.After.(*object.Inventory))
	if exists {
		tx.Update(next)
	} else {
		tx.Create(next)
	}
}

// UseProgressOf makes Apply judge by another state whether an install has finished. A simulation finishes all rollouts
// before it applies a plan, also those that fail in the real cluster.
func (p *Plan) UseProgressOf(r state.Reader) { p.progress = r }

// willSkip reports whether a Job is a hook for an install, and its release is being upgraded, or the reverse.
func (c *planner) willSkip(job state.Key) bool {
	isJob := func(m object.Member) bool {
		return m.Kind == "Job" && m.Namespace == job.Namespace && m.Name == job.Name
	}
	if c.inventories == nil {
		c.inventories = []*object.Inventory{}
		for i := range c.desired {
			if inventory, ok := c.desired[i].Object.(*object.Inventory); ok {
				c.inventories = append(c.inventories, inventory)
			}
		}
	}
	for _, inventory := range c.inventories {
		if slices.ContainsFunc(inventory.Spec.Workloads, isJob) {
			return releases.WillSkip(c.reader, inventory, job)
		}
	}
	return false
}
