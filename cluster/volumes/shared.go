package volumes

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// IsDeclaredShared reports whether a claim exists, and has object.SharedAnnotation.
func IsDeclaredShared(r state.Reader, key state.Key) bool {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
	return ok && claim.Annotations[object.SharedAnnotation] == "true"
}
