package daemonset

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// rollingUpdate takes the next step in replacing outdated Pods. It visits nodes in name order.
func (r *daemonSetSync) rollingUpdate() {
	surge := r.maxSurge()
	for i := range r.eligible {
		if s := &r.eligible[i]; s.newest != nil && s.outdated != nil {
			r.finishSurge(s, surge)
		}
	}
	switch {
	case r.set.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType:
		r.deleteStuckPods()
		return
	case surge > 0:
		r.updateWithSurge(surge)
	default:
		r.updateWithoutSurge()
	}
	r.deleteMisscheduled()
}

// finishSurge handles a node that runs both an outdated and a new Pod. It deletes the outdated Pod once the new Pod is
// available or the outdated Pod is unhealthy. Otherwise, if surge is now 0, it deletes the new Pod.
func (r *daemonSetSync) finishSurge(s *nodePods, surge int) {
	switch {
	case r.Available(s.newest) || !podcontrol.Healthy(s.outdated) && !r.awaitsImages(s):
		if !r.BurstReached() {
			r.deleteNodePod(s, s.outdated)
		}
	case surge == 0: // The strategy has changed, perhaps because the two Pods cannot share a node.
		r.deleteNodePod(s, s.newest)
	}
}

// awaitsImages reports whether a node must keep its outdated Pod until it has pulled the new images.
func (r *daemonSetSync) awaitsImages(s *nodePods) bool {
	missing := podcontrol.ImagesToPull(s.node, tables.NextImages(r.Tx, r.set))
	return len(missing) > 0 && podcontrol.AwaitsImages(r.Tx, s.outdated)
}

// deleteStuckPods deletes outdated Pods that will not recover. Under OnDelete nothing else could fix a broken template,
// since nobody can delete a Pod by hand.
func (r *daemonSetSync) deleteStuckPods() {
	for i := range r.eligible {
		s := &r.eligible[i]
		if s.outdated != nil && !podcontrol.Healthy(s.outdated) && r.Stuck(s.outdated) && !r.BurstReached() {
			r.deleteNodePod(s, s.outdated)
		}
	}
}

// updateWithSurge starts new Pods beside outdated ones, on at most surge nodes at a time. Nodes whose Pod is already
// not Ready are updated regardless of that limit.
func (r *daemonSetSync) updateWithSurge(surge int) {
	for i := range r.eligible {
		if s := &r.eligible[i]; s.newest != nil && s.outdated != nil {
			surge--
		}
	}
	for i := range r.eligible {
		s := &r.eligible[i]
		if s.outdated == nil || s.newest != nil {
			continue
		}
		if serving := podcontrol.Healthy(s.outdated); (surge > 0 || !serving) && !r.BurstReached() {
			r.createPod(s, 0)
			if serving {
				surge--
			}
		}
	}
}

// updateWithoutSurge deletes outdated Pods, so that createMissingPods replaces them. An available Pod is deleted only
// while fewer than maxUnavailable nodes lack an available Pod. A running Pod is deleted only after its node has pulled
// the new images. A healthy Pod that is waiting for minReadySeconds already counts against maxUnavailable.
func (r *daemonSetSync) updateWithoutSurge() {
	budget := r.maxUnavailable()
	for i := range r.eligible {
		if !r.Available(r.eligible[i].primaryPod()) {
			budget--
		}
	}
	images := tables.NextImages(r.Tx, r.set)
	pulling := map[string]bool{}
	for i := range r.eligible {
		s := &r.eligible[i]
		serving := r.Available(s.outdated)
		switch {
		case s.outdated == nil || serving && budget <= 0 || podcontrol.Healthy(s.outdated) && budget < 0:
		case r.awaitsImages(s):
			pulling[s.node.Name] = true // The prepull controller asks the node to pull the images.
		case r.BurstReached():
		case podcontrol.Healthy(s.outdated) && r.AwaitsNode(s.outdated, r.successorOn(s)):
			budget = -1 // No other healthy Pod is stopped, but broken ones are still replaced.
		default:
			r.deleteNodePod(s, s.outdated)
			if serving {
				budget--
			}
		}
	}
	if len(pulling) > 0 && budget > 0 {
		r.Awaited = podcontrol.MissingImages(r.Tx, pulling, images)
		r.WaitReason = object.AwaitingImagesMessage(r.Awaited)
	}
}

// successorOn returns the Pod that would replace a node's outdated one.
func (r *daemonSetSync) successorOn(s *nodePods) *corev1.Pod {
	next := podcontrol.NextPod(r.Tx, r.set, s.outdated.Name)
	pinToNode(&next.Spec, s.node.Name)
	return next
}

// deleteMisscheduled deletes the outdated Pods of nodes that cannot get a replacement. It waits until the new template
// is available on all other nodes, so that reverting a broken template loses no Pod.
func (r *daemonSetSync) deleteMisscheduled() {
	if len(r.tainted) == 0 {
		return
	}
	for i := range r.eligible {
		if !r.Available(r.eligible[i].newest) {
			return
		}
	}
	for i := range r.tainted {
		if s := &r.tainted[i]; s.outdated != nil && !r.BurstReached() {
			r.deleteNodePod(s, s.outdated)
		}
	}
}

// maxSurge returns how many nodes may run two Pods during an update; 0 if old Pods stop first.
func (r *daemonSetSync) maxSurge() int {
	strategy := &r.set.Spec.UpdateStrategy
	if strategy.Type == appsv1.OnDeleteDaemonSetStrategyType || strategy.RollingUpdate == nil {
		return 0
	}
	return r.scaledValue(strategy.RollingUpdate.MaxSurge)
}

// maxUnavailable returns how many nodes may lack an available Pod during an update without a surge: at least 1.
func (r *daemonSetSync) maxUnavailable() int {
	if params := r.set.Spec.UpdateStrategy.RollingUpdate; params != nil {
		return max(r.scaledValue(params.MaxUnavailable), 1)
	}
	return 1
}

// scaledValue resolves a number, or a percentage of the eligible nodes. As in Kubernetes, a percentage is rounded up.
func (r *daemonSetSync) scaledValue(value *intstr.IntOrString) int {
	n, err := intstr.GetScaledValueFromIntOrPercent(value, len(r.eligible), true)
	if err != nil {
		return 0 // The value is not set: validation rejects malformed ones.
	}
	return n
}
