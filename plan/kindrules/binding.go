package kindrules

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// PreserveClaimBinding keeps the volume and the class of a bound claim if the repository stops setting them. Both
// fields are immutable, and the cluster would have set them anyway. Without this, a commit that set these fields could
// not be reverted. It also keeps a volume that has replaced the declared one.
func PreserveClaimBinding(r state.Reader, merged, live object.Object) {
	claim, ok := merged.(*corev1.PersistentVolumeClaim)
	if !ok {
		return
	}
	previous := live.(*corev1.PersistentVolumeClaim)
	if previous.Status.Phase != corev1.ClaimBound && previous.Status.Phase != corev1.ClaimLost {
		return
	}
	if claim.Spec.VolumeName == "" || hasReplaced(r, previous.Spec.VolumeName, claim.Spec.VolumeName) {
		claim.Spec.VolumeName = previous.Spec.VolumeName
	}
	if claim.Spec.StorageClassName == nil {
		claim.Spec.StorageClassName = previous.Spec.StorageClassName
	}
}

func hasReplaced(r state.Reader, bound, declared string) bool {
	volume, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: bound})
	return ok && volumes.Replaces(volume, declared)
}
