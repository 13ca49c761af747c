package object

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// PodFinished reports whether the Pod has ended for good. It never runs again and no longer uses its node's resources.
func PodFinished(pod *corev1.Pod) bool { return FinalPhase(pod.Status.Phase) }

// FinalPhase reports whether a Pod never leaves the phase.
func FinalPhase(phase corev1.PodPhase) bool {
	return phase == corev1.PodSucceeded || phase == corev1.PodFailed
}

// PodReady reports whether the Pod is Ready. A Pod without a Ready condition is not.
func PodReady(pod *corev1.Pod) bool {
	return PodCondition(pod, corev1.PodReady).Status == corev1.ConditionTrue
}

// PodCondition returns the Pod's condition of a type. If there is none, its status is Unknown and its reason empty.
func PodCondition(pod *corev1.Pod, of corev1.PodConditionType) corev1.PodCondition {
	for i := range pod.Status.Conditions {
		if pod.Status.Conditions[i].Type == of {
			return pod.Status.Conditions[i]
		}
	}
	return corev1.PodCondition{Type: of, Status: corev1.ConditionUnknown}
}

// Sidecar reports whether an init container keeps running beside the app containers.
func Sidecar(c *corev1.Container) bool {
	return c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways
}

// Unready returns a copy of a Ready Pod with its Ready condition set to False as of now, rounded down to a second.
func Unready(pod *corev1.Pod, reason, message string, now time.Time) *corev1.Pod {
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

// Terminating returns a copy of the Pod that is marked for deletion. The grace period comes from the Pod's spec, and
// the deletion timestamp is the end of that period, rounded down to a second. A Pod that is already being deleted is
// returned as is.
func Terminating(pod *corev1.Pod, now time.Time) *corev1.Pod {
	if pod.DeletionTimestamp != nil {
		return pod
	}
	grace := int64(corev1.DefaultTerminationGracePeriodSeconds)
	if pod.Spec.TerminationGracePeriodSeconds != nil {
		grace = *pod.Spec.TerminationGracePeriodSeconds
	}
	dying := pod.DeepCopy()
	at := metav1.NewTime(now.Truncate(time.Second).Add(time.Duration(grace) * time.Second))
	dying.DeletionTimestamp, dying.DeletionGracePeriodSeconds = &at, &grace
	return dying
}
