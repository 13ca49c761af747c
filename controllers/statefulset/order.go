package statefulset

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
)

// start creates missing Pods, lowest ordinal first. In an ordered StatefulSet, each waits until all lower ones are
// available. A finished Pod is deleted so that it can be recreated.
func (r *rollout) start() {
	for i, pod := range r.pods {
		switch {
		case r.full():
			return
		case pod == nil:
			r.create(i)
		case object.PodFinished(pod):
			r.deleteAt(r.pods, i)
		}
		if r.ordered() && !r.available(r.pods[i]) {
			return
		}
	}
}

// stop deletes surplus Pods, highest ordinal first. In an ordered StatefulSet it deletes one at a time, and only while
// all lower ones are available, because the application may need them to remove a member. It does not wait for stuck
// Pods, since nobody can delete those by hand.
func (r *rollout) stop() {
	blocker := r.firstUnavailable()
	for i, pod := range r.surplus {
		if r.full() || r.ordered() && (pod.DeletionTimestamp != nil || r.mustWaitFor(blocker, pod)) {
			return
		}
		r.deleteAt(r.surplus, i)
		if r.ordered() {
			return
		}
	}
}

// firstUnavailable returns the Pod with the lowest ordinal that is neither available nor stuck, or nil. An empty Pod
// stands for a wanted one that has yet to be created.
func (r *rollout) firstUnavailable() *corev1.Pod {
	for _, pod := range r.pods {
		if !r.available(pod) && !r.stuck(pod) {
			if pod == nil {
				return &corev1.Pod{}
			}
			return pod
		}
	}
	for i := len(r.surplus) - 1; i >= 0; i-- {
		if pod := r.surplus[i]; !r.available(pod) && !r.stuck(pod) {
			return pod
		}
	}
	return nil
}

// mustWaitFor reports whether a surplus Pod has to stay until blocker is available. An available Pod need not wait for
// a blocker that is surplus itself.
func (r *rollout) mustWaitFor(blocker, pod *corev1.Pod) bool {
	if blocker == nil || blocker == pod {
		return false
	}
	wanted := blocker.Name == "" || ordinalOf(blocker)-r.first() < len(r.pods) && ordinalOf(blocker) >= r.first()
	return wanted || !r.available(pod)
}

// update deletes Pods of older templates, from the highest ordinal down to the partition, so that start recreates them.
// It deletes an available Pod only if fewer than maxUnavailable are down and its node has the new images.
//
// An unavailable Pod is deleted in its turn, or at once if it is stuck or the StatefulSet is not ordered. Otherwise a
// broken template could never be fixed: the Pod would never become available, and nobody can delete it by hand.
func (r *rollout) update() {
	most := r.maxUnavailable()
	down := r.countDown()
	mayStop := !r.ordered() || len(r.surplus) == 0 // finish scaling down before updating
	above := 0                                     // Pods with higher ordinals that are down
	for i := len(r.pods) - 1; i >= 0 && !r.full(); i-- {
		pod := r.pods[i]
		if pod == nil {
			continue // It will be created from the right template, and may be waiting for lower ordinals.
		}
		serves := r.available(pod)
		switch {
		case pod.DeletionTimestamp != nil || revisionOf(pod) == r.templateAt(i).name:
		case i < int(object.Partition(r.set)):
			if !serves && r.stuck(pod) {
				r.deleteAt(r.pods, i)
			}
		case serves && mayStop && above < most && down < most && r.hasImages(pod):
			r.deleteAt(r.pods, i)
			down++
			serves = false
		case serves:
			above = most // No available Pod with a lower ordinal may be updated before this one.
		case above < most || !r.ordered() || r.stuck(pod):
			r.deleteAt(r.pods, i)
		}
		if !serves {
			above++
		}
	}
}

// countDown returns how many of the wanted Pods are not available.
func (r *rollout) countDown() (down int) {
	for _, pod := range r.pods {
		if !r.available(pod) {
			down++
		}
	}
	return down
}

// hasImages reports whether the node of a healthy Pod has the images of the newest template. The prepull controller
// asks the node to pull any missing ones.
func (r *rollout) hasImages(pod *corev1.Pod) bool {
	images := object.PodImages(&r.set.Spec.Template.Spec)
	missing := podcontrol.MissingImages(r.tx, map[string]bool{pod.Spec.NodeName: true}, images)
	if missing != "" {
		r.waits = object.AwaitImages(missing)
	}
	return missing == ""
}

// maxUnavailable returns how many Pods may be down during an update. As in Kubernetes, a percentage is rounded down,
// and the minimum is 1.
func (r *rollout) maxUnavailable() int {
	params := r.set.Spec.UpdateStrategy.RollingUpdate
	if params == nil || params.MaxUnavailable == nil {
		return 1
	}
	n, err := intstr.GetScaledValueFromIntOrPercent(params.MaxUnavailable, r.wanted(), false)
	if err != nil {
		return 1 // Validation rejects malformed values.
	}
	return max(n, 1)
}
