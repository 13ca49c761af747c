package daemonset

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
)

// failuresAnnotation counts how many predecessors of a Pod have failed in a row on its node. Storing the count in the
// Pod lets the back-off survive a change of leader.
const failuresAnnotation = "mainstay.dev/failures"

// A failed Pod is replaced no sooner than backoffMin after its creation. The delay doubles with each failure in a row,
// up to backoffMax, as in Kubernetes. A Pod that is older than backoffReset starts a new count.
const (
	backoffMin   = time.Second
	backoffMax   = 15 * time.Minute
	backoffReset = 2 * backoffMax
)

// fill creates a Pod on each open node that has none, and replaces failed Pods. Without a surge, a new Pod waits until
// its predecessor is gone, since both may use the same files and ports of the node.
func (r *rollout) fill() {
	surges := r.maxSurge() > 0
	for i := range r.open {
		switch s := &r.open[i]; {
		case s.newest != nil && object.PodFinished(s.newest):
			r.retry(s)
		case s.main() == nil && (surges || !s.stopping) && !r.full():
			r.start(s, 0)
		}
	}
}

// retry replaces the failed Pod of a slot once its back-off has ended.
func (r *rollout) retry(s *slot) {
	pod := s.newest
	failures, _ := strconv.Atoi(pod.Annotations[failuresAnnotation]) // 0 if there is no such annotation
	age := r.now.Sub(pod.CreationTimestamp.Time)
	if age >= backoffReset {
		failures = 0
	}
	if left := backoff(failures) - age; left > 0 {
		r.waits = cmp.Or(r.waits, describeFailure(pod)+"; it is replaced after a back-off")
		r.requeueAfter(left)
		return
	}
	if r.full() {
		return
	}
	r.failed = append(r.failed, describeFailure(pod))
	r.stopIn(s, pod)
	r.start(s, failures+1)
}

// backoff returns the minimum age at which a failed Pod is replaced, given how many have failed before it.
func backoff(failures int) time.Duration {
	const doublings = 10 // enough to exceed backoffMax
	return min(backoffMin<<min(max(failures, 0), doublings), backoffMax)
}

func describeFailure(pod *corev1.Pod) string {
	why := cmp.Or(pod.Status.Message, pod.Status.Reason, object.PodTrouble(pod).Why(), "its containers have ended")
	return fmt.Sprintf("Pod %s on node %s has failed: %s", pod.Name, pod.Spec.NodeName, why)
}

// start creates a Pod of the newest template for a slot. failures is the value of failuresAnnotation.
func (r *rollout) start(s *slot, failures int) {
	pod := podcontrol.FromTemplate(&r.set.Spec.Template, r.set)
	metav1.SetMetaDataLabel(&pod.ObjectMeta, appsv1.ControllerRevisionHashLabelKey, r.history.Newest)
	if failures > 0 {
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, failuresAnnotation, strconv.Itoa(failures))
	}
	pod.Spec.Tolerations = tolerationsOf(&pod.Spec)
	pin(&pod.Spec, s.node.Name)
	podcontrol.Create(r.tx, pod)
	s.newest = pod
	r.started = append(r.started, pod.Name)
}

// stop deletes a Pod that is not terminating yet.
func (r *rollout) stop(pod *corev1.Pod) {
	podcontrol.Delete(r.tx, pod, r.now)
	r.stopped = append(r.stopped, pod.Name)
}

// stopIn is like stop, and also removes the Pod from its slot.
func (r *rollout) stopIn(s *slot, pod *corev1.Pod) {
	r.stop(pod)
	s.stopping = s.stopping || pod.Spec.NodeName != "" && !object.PodFinished(pod)
	switch pod {
	case s.newest:
		s.newest = nil
	case s.outdated:
		s.outdated = nil
	}
}

// available reports whether a Pod has been Ready for long enough. pod may be nil.
func (r *rollout) available(pod *corev1.Pod) bool {
	if pod == nil || !podcontrol.Active(pod) {
		return false
	}
	wait, ready := podcontrol.AvailableIn(pod, time.Duration(r.set.Spec.MinReadySeconds)*time.Second, r.now)
	r.requeueAfter(wait)
	return ready && wait == 0
}
