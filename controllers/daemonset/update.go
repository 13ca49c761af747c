package daemonset

import (
	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
)

// update takes the next step in replacing the Pods of earlier templates. It visits nodes in the order of their names.
func (r *rollout) update() {
	surge := r.maxSurge()
	for i := range r.open {
		if s := &r.open[i]; s.newest != nil && s.outdated != nil {
			r.resolvePair(s, surge)
		}
	}
	switch {
	case r.set.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType:
		r.stopStuck()
		return
	case surge > 0:
		r.startFirst(surge)
	default:
		r.stopFirst()
	}
	r.clearClosed()
}

// resolvePair stops one of a node's two Pods, unless the outdated one has to serve until the new one is available.
func (r *rollout) resolvePair(s *slot, surge int) {
	switch {
	case r.available(s.newest) || !podcontrol.Healthy(s.outdated):
		if !r.full() {
			r.stopIn(s, s.outdated)
		}
	case surge == 0: // The strategy has changed, perhaps because the two Pods cannot share a node.
		r.stopIn(s, s.newest)
	}
}

// stopStuck deletes outdated Pods that will not recover. Under OnDelete nothing else could fix a broken template, since
// nobody can delete a Pod by hand.
func (r *rollout) stopStuck() {
	for i := range r.open {
		s := &r.open[i]
		if s.outdated == nil || podcontrol.Healthy(s.outdated) {
			continue
		}
		stuck, left := podcontrol.Stuck(s.outdated, r.now)
		r.requeueAfter(left)
		if stuck && !r.full() {
			r.stopIn(s, s.outdated)
		}
	}
}

// startFirst starts new Pods beside outdated ones, on at most surge nodes at a time. Nodes whose Pod is unavailable
// anyway do not have to wait.
func (r *rollout) startFirst(surge int) {
	for i := range r.open {
		if s := &r.open[i]; s.newest != nil && s.outdated != nil {
			surge--
		}
	}
	for i := range r.open {
		s := &r.open[i]
		if s.outdated == nil || s.newest != nil {
			continue
		}
		if serves := r.available(s.outdated); (surge > 0 || !serves) && !r.full() {
			r.start(s, 0)
			if serves {
				surge--
			}
		}
	}
}

// stopFirst deletes outdated Pods, so that fill replaces them. It deletes an available Pod only while fewer than
// maxUnavailable nodes lack one, and a healthy Pod only when its node has the new images (P6).
func (r *rollout) stopFirst() {
	room := r.maxUnavailable()
	for i := range r.open {
		if !r.available(r.open[i].main()) {
			room--
		}
	}
	images := object.PodImages(&r.set.Spec.Template.Spec)
	pulling := map[string]bool{}
	for i := range r.open {
		s := &r.open[i]
		serves := r.available(s.outdated)
		switch {
		case s.outdated == nil || serves && room <= 0:
		case podcontrol.Healthy(s.outdated) && len(podcontrol.Absent(r.tx, s.node, images)) > 0:
			pulling[s.node.Name] = true // The prepull controller asks the node for them.
		case !r.full():
			r.stopIn(s, s.outdated)
			if serves {
				room--
			}
		}
	}
	if len(pulling) > 0 && room > 0 {
		r.waits = object.AwaitImages(podcontrol.MissingImages(r.tx, pulling, images))
	}
}

// clearClosed deletes the outdated Pods of nodes that cannot get a replacement. It waits until the new template is
// available on all other nodes, so that reverting a broken template loses no Pod.
func (r *rollout) clearClosed() {
	if len(r.closed) == 0 {
		return
	}
	for i := range r.open {
		if !r.available(r.open[i].newest) {
			return
		}
	}
	for i := range r.closed {
		if s := &r.closed[i]; s.outdated != nil && !r.full() {
			r.stopIn(s, s.outdated)
		}
	}
}

// maxSurge returns how many nodes may run two Pods during an update; 0 if old Pods stop first.
func (r *rollout) maxSurge() int {
	strategy := &r.set.Spec.UpdateStrategy
	if strategy.Type == appsv1.OnDeleteDaemonSetStrategyType || strategy.RollingUpdate == nil {
		return 0
	}
	return r.share(strategy.RollingUpdate.MaxSurge)
}

// maxUnavailable returns how many nodes may lack an available Pod during an update without a surge: at least 1.
func (r *rollout) maxUnavailable() int {
	if params := r.set.Spec.UpdateStrategy.RollingUpdate; params != nil {
		return max(r.share(params.MaxUnavailable), 1)
	}
	return 1
}

// share resolves a number, or a percentage of the open nodes. As in Kubernetes, a percentage is rounded up.
func (r *rollout) share(value *intstr.IntOrString) int {
	n, err := intstr.GetScaledValueFromIntOrPercent(value, len(r.open), true)
	if err != nil {
		return 0 // The value is not set: validation rejects malformed ones.
	}
	return n
}
