package volumes

import (
	corev1 "k8s.io/api/core/v1"
)

// The reasons of a claim's condition NodeResizeError.
const (
	ReasonRestartRequired = "RestartRequired" // the node cannot enlarge the volume while it is in use
	ReasonResizeFailed    = "ResizeFailed"
)

// Condition returns a claim's condition of a type, or nil.
func Condition(
	claim *corev1.PersistentVolumeClaim, condType corev1.PersistentVolumeClaimConditionType,
) *corev1.PersistentVolumeClaimCondition {
	for i := range claim.Status.Conditions {
		if claim.Status.Conditions[i].Type == condType {
			return &claim.Status.Conditions[i]
		}
	}
	return nil
}
