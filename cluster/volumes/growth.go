package volumes

import corev1 "k8s.io/api/core/v1"

// IsGrowing reports whether a bound claim requests more storage than its volume has.
func IsGrowing(claim *corev1.PersistentVolumeClaim) bool {
	capacity, known := claim.Status.Capacity[corev1.ResourceStorage]
	return known && claim.Status.Phase == corev1.ClaimBound && claim.Spec.Resources.Requests.Storage().Cmp(capacity) > 0
}

// ResizeError says why a claim's volume does not grow without another commit, or returns "".
func ResizeError(claim *corev1.PersistentVolumeClaim) string {
	for _, c := range claim.Status.Conditions {
		if c.Type == corev1.PersistentVolumeClaimNodeResizeError ||
			c.Type == corev1.PersistentVolumeClaimControllerResizeError {
			return c.Message
		}
	}
	return ""
}
