package statefulset

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// scaleUp creates missing Pods, lowest ordinal first. In an ordered StatefulSet, each Pod waits until all Pods with
// lower ordinals are available. A finished Pod is deleted so that it can be recreated.
func (r *statefulSetSync) scaleUp() {
	for i, pod := range r.pods {
		switch {
		case r.BurstReached():
			return
		case pod == nil:
			r.createPod(i)
		case podstatus.PodFinished(pod):
			r.deleteAt(r.pods, i)
		}
		if r.ordered() && !r.Available(r.pods[i]) {
			return
		}
	}
}

// scaleDown deletes surplus Pods, highest ordinal first. In an ordered StatefulSet it deletes one at a time, and only
// while all Pods with lower ordinals are available. The application may need those Pods in order to remove a member. It
// does not wait for stuck Pods, since nobody can delete those by hand.
func (r *statefulSetSync) scaleDown() {
	blocker := r.firstUnavailable()
	for i, pod := range r.condemned {
		if r.BurstReached() || r.ordered() && (pod.DeletionTimestamp != nil || r.mustWaitFor(blocker, pod)) {
			return
		}
		r.deleteAt(r.condemned, i)
		if r.ordered() {
			return
		}
	}
}

// firstUnavailable returns the Pod with the lowest ordinal that is neither available nor stuck, or nil. An empty Pod
// stands for a desired Pod that has yet to be created.
func (r *statefulSetSync) firstUnavailable() *corev1.Pod {
	for _, pod := range r.pods {
		if !r.Available(pod) && !r.Stuck(pod) {
			return cmp.Or(pod, &corev1.Pod{})
		}
	}
	for _, pod := range slices.Backward(r.condemned) {
		if !r.Available(pod) && !r.Stuck(pod) {
			return pod
		}
	}
	return nil
}

// mustWaitFor reports whether a surplus Pod has to stay until blocker is available. An available Pod need not wait for
// a blocker that is surplus itself.
func (r *statefulSetSync) mustWaitFor(blocker, pod *corev1.Pod) bool {
	if blocker == nil || blocker == pod {
		return false
	}
	blockerIsDesired := blocker.Name == "" ||
		ordinalOf(blocker)-r.startOrdinal() < len(r.pods) && ordinalOf(blocker) >= r.startOrdinal()
	return blockerIsDesired || !r.Available(pod)
}

// rollingUpdate deletes Pods of older templates, from the highest ordinal down to the partition, so that scaleUp
// recreates them. An available Pod is deleted only if fewer than maxUnavailable Pods are down, and only after its node
// has pulled the new images.
//
// A Ready Pod that is waiting for minReadySeconds is treated like an available one, except that it is already counted
// as down. A commit that raises minReadySeconds can make that true of all Pods.
//
// Any other Pod is deleted in its turn, or immediately if it is stuck or the StatefulSet is not ordered. Otherwise a
// broken template could never be fixed: the Pod would never become available, and nobody can delete it by hand.
func (r *statefulSetSync) rollingUpdate() {
	maxUnavailable := r.maxUnavailable()
	unavailable := r.countUnavailable()
	mayStop := !r.ordered() || len(r.condemned) == 0 // finish scaling down before updating
	downAbove := 0                                   // number of unavailable Pods with higher ordinals
	for i := len(r.pods) - 1; i >= 0 && !r.BurstReached(); i-- {
		pod := r.pods[i]
		if pod == nil {
			continue // It will be created from the right template, and may be waiting for lower ordinals.
		}
		serving := r.Available(pod)
		switch {
		case pod.DeletionTimestamp != nil || podcontrol.RevisionOf(pod) == r.templateAt(i).name:
		case i < int(object.Partition(r.set)):
			if !serving && r.Stuck(pod) {
				r.deleteAt(r.pods, i)
			}
		case serving && mayStop && downAbove < maxUnavailable && unavailable < maxUnavailable && r.canReplace(pod):
			r.replaceAt(i)
			unavailable++
			serving = false
		case serving:
			downAbove = maxUnavailable // No available Pod with a lower ordinal may be updated before this one.
		case podcontrol.Healthy(pod) && mayStop && downAbove < maxUnavailable && unavailable <= maxUnavailable &&
			r.canReplace(pod):
			r.replaceAt(i)
		case podcontrol.Healthy(pod), r.awaitsImages(pod), !r.hasNodeForSuccessor(pod):
			downAbove = maxUnavailable
		case downAbove < maxUnavailable || !r.ordered() || r.Stuck(pod):
			r.deleteAt(r.pods, i)
		}
		if !serving {
			downAbove++
		}
	}
}

// replaceAt deletes a healthy Pod, whose node has pulled the images of its successor.
func (r *statefulSetSync) replaceAt(i int) {
	podcontrol.ExpectInPlace(r.Tx, r.pods[i], &r.set.Spec.Template.Spec, r.Now)
	r.deleteAt(r.pods, i)
}

// countUnavailable returns how many of the desired Pods are not available.
func (r *statefulSetSync) countUnavailable() (unavailable int) {
	for _, pod := range r.pods {
		if !r.Available(pod) {
			unavailable++
		}
	}
	return unavailable
}

// canReplace reports whether the successor of a healthy Pod has its images on its node, and a copy of each volume that
// moves there. The prepull controller asks the node to pull any missing images.
func (r *statefulSetSync) canReplace(pod *corev1.Pod) bool {
	images := tables.NextImages(r.Tx, r.set)
	missing := podcontrol.AwaitedBySuccessors(r.Tx, []*corev1.Pod{pod}, images)
	if missing != "" {
		r.Awaited, r.WaitReason = missing, object.AwaitingImagesMessage(missing)
	}
	return missing == "" && r.hasNodeForSuccessor(pod)
}

// awaitsImages reports whether a Pod that is not healthy must stay until its node has pulled the new images.
func (r *statefulSetSync) awaitsImages(pod *corev1.Pod) bool {
	if !podcontrol.AwaitsImages(r.Tx, pod) {
		return false
	}
	node := map[string]bool{pod.Spec.NodeName: true}
	missing := podcontrol.MissingImages(r.Tx, node, tables.NextImages(r.Tx, r.set))
	if missing != "" {
		r.Awaited, r.WaitReason = missing, object.AwaitingImagesMessage(missing)
	}
	return missing != ""
}

func (r *statefulSetSync) hasNodeForSuccessor(pod *corev1.Pod) bool {
	return !r.AwaitsNode(pod, podcontrol.NextPod(r.Tx, r.set, pod.Name))
}

// maxUnavailable returns how many Pods may be down during an update. As in Kubernetes, a percentage is rounded down,
// and the minimum is 1.
func (r *statefulSetSync) maxUnavailable() int {
	params := r.set.Spec.UpdateStrategy.RollingUpdate
	if params == nil {
		return 1
	}
	n, _ := intstr.GetScaledValueFromIntOrPercent(params.MaxUnavailable, r.desired(), false) // 0 if it is not set
	return max(n, 1)
}
