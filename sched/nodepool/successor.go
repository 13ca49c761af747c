package nodepool

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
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
		autoscaler := admission.AutoscalerOf(r, workload)
		if autoscaler == nil || !podcontrol.Active(pod) {
			continue
		}
		if mode := autoscaler.Mode(); mode != vpaapi.ModeInitial && mode != vpaapi.ModeInPlace { // these never evict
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

// withSuccessorSize returns a shallow copy of a Pod, with the size that its successor would get. The two differ if an
// autoscaler has yet to update the Pod, or has been removed.
func (s *shrinker) withSuccessorSize(pod *corev1.Pod) *corev1.Pod {
	creator, _ := tables.Owners(s, pod)
	if creator == nil {
		return pod
	}
	key := string(creator.GetUID()) + object.PodRevisionHash(pod)
	if s.successors[key] == nil {
		s.successors[key] = podcontrol.DeclaredPod(s, pod)
		admission.ApplyRecommendation(s, s.successors[key])
	}
	sized := *pod
	sized.Spec.Containers = slices.Clone(pod.Spec.Containers)
	for i, c := range sized.Spec.Containers {
		for _, next := range s.successors[key].Spec.Containers {
			if next.Name == c.Name {
				sized.Spec.Containers[i].Resources = next.Resources
			}
		}
	}
	return &sized
}
