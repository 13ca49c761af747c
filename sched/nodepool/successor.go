package nodepool

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// CanGrowFor reports whether a pool that works can add a machine for a Pod that fits on no node. It writes nothing.
func CanGrowFor(tx *state.Txn, pod *corev1.Pod, now time.Time) bool {
	if cluster := tables.Cluster(tx); cluster == nil || !cluster.HasNodeProvider() {
		return false
	}
	p := newPass(tx, nil, now)
	e := &estimate{Reader: p, daemons: listDaemons(p), pending: []*corev1.Pod{sched.SuccessorOf(pod)}}
	e.unplaced = e.try(nil)
	return slices.ContainsFunc(p.pools, func(pool *pool) bool {
		isFailing := pool.Status.Failure != nil || pool.Status.Reason == object.PoolProviderFailing
		return !isFailing && p.room(pool)+len(pool.upcoming()) > 0 && e.helps(pool)
	})
}

// successorsWithoutNode returns the Pods that VerticalPodAutoscalers will cause once a machine has room for them.
func successorsWithoutNode(r state.Reader) (successors []*corev1.Pod) {
	for pod := range state.ListBy(r, tables.PodsBySuccessorNode, object.SuccessorNeedsMachine) {
		_, workload := tables.Owners(r, pod)
		if autoscaler := admission.AutoscalerOf(r, workload); autoscaler != nil && podcontrol.Active(pod) {
			sized, _ := admission.Recommended(r, autoscaler, workload, pod)
			successors = append(successors, sched.SuccessorOf(sized))
		}
	}
	return successors
}

// awaitsSuccessor reports whether a Pod of another node is about to move to a node, or to any new machine.
func awaitsSuccessor(r state.Reader, node string) bool {
	for range state.ListBy(r, tables.PodsBySuccessorNode, node) {
		return true
	}
	return len(successorsWithoutNode(r)) > 0
}
