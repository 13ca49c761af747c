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
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// failuresAnnotation counts how many predecessors of a Pod have failed in a row on its node. Storing the count in the
// Pod lets the backoff survive a change of leader.
const failuresAnnotation = "mainstay.dev/failures"

// failedPodBackoff is the minimum age at which a failed Pod is replaced, as in Kubernetes.
var failedPodBackoff = backoff.Exponential{First: time.Second, Max: 15 * time.Minute}

// backoffReset is the Pod age at or above which a failure resets the failure count: twice the longest delay.
const backoffReset = 30 * time.Minute

// createMissingPods creates a Pod on each eligible node that has none, and replaces failed Pods. Without a surge, a new
// Pod waits until its predecessor is gone, since both may use the same host paths and host ports.
func (r *daemonSetSync) createMissingPods() {
	surgeAllowed := r.maxSurge() > 0
	for i := range r.eligible {
		switch s := &r.eligible[i]; {
		case s.newest != nil && podstatus.PodFinished(s.newest):
			r.replaceFailedPod(s)
		case s.primaryPod() == nil && (surgeAllowed || !s.terminating) && !r.BurstReached():
			r.createPod(s, 0)
		}
	}
}

// replaceFailedPod replaces a node's failed Pod once the backoff has expired.
func (r *daemonSetSync) replaceFailedPod(s *nodePods) {
	pod := s.newest
	failures, _ := strconv.Atoi(pod.Annotations[failuresAnnotation]) // 0 if there is no such annotation
	age := r.Now.Sub(pod.CreationTimestamp.Time)
	if age >= backoffReset {
		failures = 0
	}
	if remaining := failedPodBackoff.Delay(max(failures, 0)+1) - age; remaining > 0 {
		r.WaitReason = cmp.Or(r.WaitReason, describeFailure(pod)+"; backing off before replacing it")
		r.RequeueAfter(remaining)
		return
	}
	if r.BurstReached() {
		return
	}
	r.failed = append(r.failed, describeFailure(pod))
	r.deleteNodePod(s, pod)
	r.createPod(s, failures+1)
}

func describeFailure(pod *corev1.Pod) string {
	why := cmp.Or(pod.Status.Message, pod.Status.Reason, podproblem.DiagnosePod(pod).Summary(),
		"its containers have exited")
	return fmt.Sprintf("Found failed daemon pod %s on node %s: %s", pod.Name, pod.Spec.NodeName, why)
}

// createPod creates a Pod of the newest template on a node. failures is the value of failuresAnnotation.
func (r *daemonSetSync) createPod(s *nodePods, failures int) {
	pod := podcontrol.FromTemplate(&r.set.Spec.Template, r.set)
	metav1.SetMetaDataLabel(&pod.ObjectMeta, appsv1.ControllerRevisionHashLabelKey, r.revisionLabel())
	if failures > 0 {
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, failuresAnnotation, strconv.Itoa(failures))
	}
	pod.Spec.Tolerations = podcontrol.DaemonTolerations(&pod.Spec)
	pinToNode(&pod.Spec, s.node.Name)
	podcontrol.Create(r.Tx, pod)
	s.newest = pod
	r.Created = append(r.Created, pod.Name)
}

// revisionLabel returns the value of the controller-revision-hash label for new Pods.
func (r *daemonSetSync) revisionLabel() string {
	if tables.Level(r.Tx) < object.ShortHashLevel {
		return r.history.Newest
	}
	return object.RevisionHash(r.history.Newest)
}

// deleteNodePod is like DeletePod, and also removes the Pod from s.
func (r *daemonSetSync) deleteNodePod(s *nodePods, pod *corev1.Pod) {
	r.DeletePod(pod)
	s.terminating = s.terminating || pod.Spec.NodeName != "" && !podstatus.PodFinished(pod)
	switch pod {
	case s.newest:
		s.newest = nil
	case s.outdated:
		s.outdated = nil
	}
}
