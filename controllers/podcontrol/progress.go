package podcontrol

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// Progress is the state of the Progressing condition of a StatefulSet or DaemonSet. The zero value stands for a
// workload that has no such condition yet.
type Progress struct {
	Reason string
	Since  metav1.Time // when the rollout last advanced; these conditions have no lastUpdateTime
}

// Step describes the outcome of one reconcile.
type Step struct {
	Held     bool // the rollout waits for another workload, so its deadline does not run
	Waiting  bool // a VolumeTask delays the rollout, so its deadline does not run
	Done     bool // the rollout is complete
	Changed  bool // the workload has a new spec
	Advanced bool // more Pods are up to date, ready or available than before
}

// After returns the progress after a step, and the time left until the deadline: 0 if no deadline is running.
func (p Progress) After(step Step, deadline time.Duration, now time.Time) (Progress, time.Duration) {
	const updating = "Updating"
	stamp := metav1.NewTime(now.Truncate(time.Second))
	remaining := p.Since.Add(deadline).Sub(now)
	switch {
	case step.Held && p.Reason == object.ReasonHeld:
		return p, 0
	case step.Held:
		return Progress{Reason: object.ReasonHeld, Since: stamp}, 0
	case p.Reason == object.ReasonComplete && (step.Done || !step.Changed):
		return p, 0 // A Pod that fails after the rollout does not reopen it.
	case step.Done:
		return Progress{Reason: object.ReasonComplete, Since: stamp}, 0
	case step.Waiting && p.Reason == ReasonWaitingForVolume:
		return p, 0
	case step.Waiting:
		return Progress{Reason: ReasonWaitingForVolume, Since: stamp}, 0
	case p.Reason == "" || p.Reason == object.ReasonHeld || p.Reason == ReasonWaitingForVolume,
		step.Changed || step.Advanced:
		return Progress{Reason: updating, Since: stamp}, deadline
	case remaining <= 0:
		return Progress{Reason: object.ReasonTimedOut, Since: p.Since}, 0
	}
	return Progress{Reason: updating, Since: p.Since}, remaining
}

// Status returns the status of the condition.
func (p Progress) Status() corev1.ConditionStatus {
	switch p.Reason {
	case object.ReasonTimedOut:
		return corev1.ConditionFalse
	case object.ReasonHeld:
		return corev1.ConditionUnknown
	}
	return corev1.ConditionTrue
}

// Stuck reports whether an unavailable Pod is unlikely to recover by itself: it cannot run, or it has been unavailable
// for longer than the progress deadline. If remaining is positive, the Pod counts as stuck after that time.
func Stuck(pod *corev1.Pod, now time.Time) (stuck bool, remaining time.Duration) {
	if Healthy(pod) {
		return false, 0 // It is only waiting for minReadySeconds.
	}
	if podproblem.DiagnosePod(pod).Severity >= podproblem.Unscheduled {
		return true, 0
	}
	since := pod.CreationTimestamp.Time
	if ready := podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime; ready.After(since) {
		since = ready.Time
	}
	remaining = since.Add(object.ProgressDeadline).Sub(now)
	return remaining <= 0 && pod.DeletionTimestamp == nil, remaining
}

// ReadinessAdvanced reports whether a change in the number of Ready Pods is progress. Without minReadySeconds only
// availability counts: a crashing container without a probe is Ready after each restart, and would miss no deadline.
func ReadinessAdvanced(before, after, minReadySeconds int32) bool {
	return after > before && minReadySeconds > 0
}
