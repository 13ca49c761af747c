package node

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// evictionRequest asks a worker to evict its Pod. The zero value is no request.
type evictionRequest struct {
	Reason  string        `json:"reason,omitempty"` // "" means Evicted
	Message string        `json:"message"`
	Grace   time.Duration `json:"grace,omitzero"`
	// DisruptedAt is when the Pod was evicted for node pressure. It is zero if the Pod exceeded a limit of its own.
	DisruptedAt time.Time `json:"pressure,omitzero"`
}

// evictedReason returns the reason in the status of a Pod that this node has evicted.
func (o *observedState) evictedReason() string { return cmp.Or(o.Eviction.Reason, reasonEvicted) }

// handleEviction accepts an eviction, unless the Pod has already terminated.
func (w *podWorker) handleEviction(request evictionRequest) {
	if podFinished(w.desired, w.observed) {
		return
	}
	w.observed.Eviction = request
	w.checkpoint.recordEviction(w.ref.UID, request)
	w.recorder.warning(w.desired.Pod, "", w.observed.evictedReason(), request.Message)
}

// isEvicted reports whether the Pod has been evicted. The Pod's phase does not show the eviction until its containers
// have stopped.
func (w *podWorker) isEvicted() bool { return w.checkpoint.eviction(w.ref.UID).Message != "" }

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
