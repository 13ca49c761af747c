package podcontrol

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// MustNotRunTwice reports whether a Pod must be confirmed gone before its replacement starts. That is the case if both
// Pods would have the same name, or would write to a volume that allows only one node.
func MustNotRunTwice(r state.Reader, pod *corev1.Pod) bool {
	if ref := metav1.GetControllerOfNoCopy(pod); ref != nil {
		kind, ok := object.ByGVK(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind))
		if ok && kind.Workload != nil && kind.Workload.StableIdentity {
			return true
		}
	}
	for _, claim := range provision.Claims(pod) {
		if isSingleWriterVolume(r, state.Key{Namespace: pod.Namespace, Name: claim}, pod.Spec.NodeName) {
			return true
		}
	}
	return false
}

// isSingleWriterVolume reports whether a claim's volume allows only one writing node at a time, and is not tied to the
// given node. A replacement Pod on another node could then write to the volume too.
func isSingleWriterVolume(r state.Reader, key state.Key, node string) bool {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
	if !ok {
		return false
	}
	volume, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: claim.Spec.VolumeName})
	return ok && provision.VolumeNode(volume) != node && !provision.IsSharedVolume(volume.Spec.AccessModes)
}
