package node

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
)

// minEvictionGrace is how long the containers of an evicted Pod have to stop. Same value as in the kubelet.
const minEvictionGrace = time.Second

// evictedReason returns the reason in the status of a Pod that this node has evicted.
func (o *observedState) evictedReason() string { return cmp.Or(o.Eviction.Reason, reasonEvicted) }

// handleEviction accepts an eviction, unless the Pod has already terminated.
func (w *podWorker) handleEviction(request checkpoint.Eviction) {
	if podFinished(w.desired, w.observed) {
		return
	}
	w.observed.Eviction = request
	w.checkpoint.RecordEviction(w.ref.UID, request)
	w.recorder.Warning(w.desired.Pod, "", w.observed.evictedReason(), request.Message)
}

// setDisruptionTarget adds the DisruptionTarget condition. It tells controllers that the Pod was disrupted and did not
// fail on its own.
func setDisruptionTarget(s *corev1.PodStatus, d desiredState, o *observedState) {
	if o.Eviction.DisruptedAt.IsZero() || podstatus.IsTerminalPhase(s.Phase) && s.Reason != o.evictedReason() {
		return
	}
	isDisruptionTarget := func(c corev1.PodCondition) bool { return c.Type == corev1.DisruptionTarget }
	s.Conditions = append(slices.DeleteFunc(s.Conditions, isDisruptionTarget), corev1.PodCondition{
		Type:               corev1.DisruptionTarget,
		Status:             corev1.ConditionTrue,
		Reason:             corev1.PodReasonTerminationByKubelet,
		Message:            o.Eviction.Message,
		ObservedGeneration: d.Pod.Generation,
		LastTransitionTime: apiTime(o.Eviction.DisruptedAt),
	})
}
