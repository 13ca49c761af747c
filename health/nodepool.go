package health

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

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

// classifyPod gives a Pod that fits nowhere as long as a slow pull while a pool is growing without trouble.
func (j *judge) classifyPod(pod *corev1.Pod) podHealth {
	h := classifyPod(pod, j.now)
	if h.reason != reasonUnschedulable {
		return h
	}
	isGrowing := func(pool *object.NodePool) bool { return pool.Status.Upcoming > 0 && pool.Status.Failure == nil }
	deadline := pod.CreationTimestamp.Add(creationGrace)
	if j.now.Before(deadline) && slices.ContainsFunc(j.nodePools(), isGrowing) {
		h.state, h.reason, h.deadline = Progressing, reasonStarting, deadline
	}
	return h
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
