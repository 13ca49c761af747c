// Package podstatus reads and sets the conditions of a Pod. Start at PodReady.
package podstatus

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// PodFinished reports whether the Pod has succeeded or failed. It never runs again and no longer uses its node's
// resources.
func PodFinished(pod *corev1.Pod) bool { return IsTerminalPhase(pod.Status.Phase) }

// IsTerminalPhase reports whether a Pod never leaves the phase.
func IsTerminalPhase(phase corev1.PodPhase) bool {
	return phase == corev1.PodSucceeded || phase == corev1.PodFailed
}

// PodReady reports whether the Pod is Ready. A Pod without a Ready condition is not.
func PodReady(pod *corev1.Pod) bool {
	return PodCondition(pod, corev1.PodReady).Status == corev1.ConditionTrue
}

// PodCondition returns the Pod's condition of the given type. If there is none, its status is Unknown and its reason
// empty.
func PodCondition(pod *corev1.Pod, condType corev1.PodConditionType) corev1.PodCondition {
	for i := range pod.Status.Conditions {
		if pod.Status.Conditions[i].Type == condType {
			return pod.Status.Conditions[i]
		}
	}
	return corev1.PodCondition{Type: condType, Status: corev1.ConditionUnknown}
}

// IsSidecar reports whether an init container keeps running beside the app containers.
func IsSidecar(c *corev1.Container) bool {
	return c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways
}

// MarkNotReady returns a copy of a Ready Pod with its Ready condition set to False as of now, rounded down to a second.
func MarkNotReady(pod *corev1.Pod, reason, message string, now time.Time) *corev1.Pod {
	unready := pod.DeepCopy()
	for i := range unready.Status.Conditions {
		if c := &unready.Status.Conditions[i]; c.Type == corev1.PodReady {
			c.Status = corev1.ConditionFalse
			c.Reason = reason
			c.Message = message
			c.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
		}
	}
	return unready
}

// MarkTerminating returns a copy of the Pod that is marked for deletion. The grace period comes from the Pod's spec,
// and the deletion timestamp is the end of that period, rounded down to a second. A Pod that is already being deleted
// is returned as is.
func MarkTerminating(pod *corev1.Pod, now time.Time) *corev1.Pod {
	if pod.DeletionTimestamp != nil {
		return pod
	}
	grace := ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, corev1.DefaultTerminationGracePeriodSeconds)
	terminating := pod.DeepCopy()
	deadline := metav1.NewTime(now.Truncate(time.Second).Add(object.Seconds(grace)))
	terminating.DeletionTimestamp, terminating.DeletionGracePeriodSeconds = &deadline, &grace
	return terminating
}
