package statefulset

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// findPods splits the StatefulSet's Pods into r.pods and r.surplus.
func (r *rollout) findPods() {
	r.pods = make([]*corev1.Pod, r.wanted())
	for pod := range state.ListBy(r.tx, tables.PodsByOwner, string(r.set.UID)) {
		_, ordinal, ok := object.SplitOrdinal(pod.Name)
		if i := ordinal - r.first(); ok && i >= 0 && i < len(r.pods) {
			r.pods[i] = pod
			continue
		}
		r.surplus = append(r.surplus, pod)
	}
	slices.SortStableFunc(r.surplus, func(a, b *corev1.Pod) int { return cmp.Compare(ordinalOf(b), ordinalOf(a)) })
}

func ordinalOf(pod *corev1.Pod) int {
	_, ordinal, _ := object.SplitOrdinal(pod.Name)
	return ordinal
}

// available reports whether a Pod has been Ready for long enough and is not being stopped. pod may be nil.
func (r *rollout) available(pod *corev1.Pod) bool {
	if pod == nil || !podcontrol.Active(pod) {
		return false
	}
	wait, ready := podcontrol.AvailableIn(pod, time.Duration(r.set.Spec.MinReadySeconds)*time.Second, r.now)
	if ready {
		r.requeueAfter(wait)
	}
	return ready && wait == 0
}

// stuck reports whether an unavailable Pod is unlikely to recover by itself. pod may be nil.
func (r *rollout) stuck(pod *corev1.Pod) bool {
	if pod == nil {
		return false
	}
	stuck, left := podcontrol.Stuck(pod, r.now)
	r.requeueAfter(left)
	return stuck
}

// create creates the Pod at index i of r.pods, after its claims. It does nothing while another Pod has the name, and
// creates no Pod while one of the claims is terminating.
func (r *rollout) create(i int) {
	pod := r.newPod(i)
	if there, taken := state.Get[*corev1.Pod](r.tx, state.KeyOf(pod)); taken {
		r.waits = fmt.Sprintf("Pod %s is not this StatefulSet's own: rename it, or the StatefulSet", pod.Name)
		if there.DeletionTimestamp != nil {
			r.waits = fmt.Sprintf("the Pod that was called %s before is stopping", pod.Name)
		}
		return
	}
	if r.mayRunElsewhere(pod.Name) || !r.makeClaims(r.first()+i) {
		return
	}
	podcontrol.Create(r.tx, pod)
	r.pods[i] = pod
	r.started = append(r.started, pod.Name)
}

// newPod returns a new Pod with the name, labels and volumes for index i of r.pods.
func (r *rollout) newPod(i int) *corev1.Pod {
	ordinal := r.first() + i
	from := r.templateAt(i)
	pod := podcontrol.FromTemplate(from.spec, r.set)
	pod.Name = r.set.Name + "-" + strconv.Itoa(ordinal)
	if pod.Labels == nil {
		pod.Labels = map[string]string{}
	}
	pod.Labels[appsv1.StatefulSetPodNameLabel] = pod.Name
	pod.Labels[appsv1.PodIndexLabel] = strconv.Itoa(ordinal)
	pod.Labels[appsv1.ControllerRevisionHashLabelKey] = from.name
	pod.Spec.Hostname = pod.Name
	pod.Spec.Subdomain = r.set.Spec.ServiceName
	pod.Spec.Volumes = r.volumes(pod.Spec.Volumes, ordinal)
	return pod
}

// templateAt returns the template for a new Pod at index i of r.pods.
func (r *rollout) templateAt(i int) template {
	if i < int(object.Partition(r.set)) && !r.onDelete() {
		return r.before
	}
	return r.newest
}

func revisionOf(pod *corev1.Pod) string { return podcontrol.RevisionOf(pod) }

// deleteAt deletes pods[i] and refreshes that entry. The replacement starts once the node reports that the Pod is gone.
func (r *rollout) deleteAt(pods []*corev1.Pod, i int) {
	pod := pods[i]
	if pod.DeletionTimestamp != nil {
		return
	}
	podcontrol.Delete(r.tx, pod, r.now)
	r.stopped = append(r.stopped, pod.Name)
	pods[i], _ = state.Get[*corev1.Pod](r.tx, state.KeyOf(pod))
}
