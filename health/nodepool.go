package health

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const reasonScalingDown = "ScalingDown"

// nodePool reports the problem that the leader has found. It is advisory: Pods that lack a node fail by themselves.
func (j *judge) nodePool(pool *object.NodePool) verdict {
	if pool.Status.Reason == "" {
		return verdict{}
	}
	text := withDetail("node pool "+pool.Name, pool.Status.Message)
	return newAdvisory(RefOf(pool), pool.Status.Reason, text, "mainstay get nodepools,machines")
}

// stalledPools returns the pools that cannot add a machine that Pods need.
func (j *judge) stalledPools() (refs []Ref) {
	for _, pool := range j.nodePools() {
		if pool.Status.Failure != nil || pool.Status.Reason == object.PoolAtMaximum {
			refs = append(refs, RefOf(pool))
		}
	}
	return refs
}

// anyPoolGrows reports whether machines are on their way, in a pool that has no trouble.
func (j *judge) anyPoolGrows() bool {
	return slices.ContainsFunc(j.nodePools(), func(pool *object.NodePool) bool {
		return pool.Status.Upcoming > 0 && pool.Status.Failure == nil
	})
}

func (j *judge) nodePools() []*object.NodePool {
	if !state.HasKind(j.view, kindsByName[kindNodePool]) {
		return nil
	}
	if all := (Ref{Kind: kindNodePool}); !slices.Contains(j.watched, all) { // this is called for each Pod
		j.watch(all)
	}
	return slices.Collect(state.List[*object.NodePool](j.view, ""))
}
