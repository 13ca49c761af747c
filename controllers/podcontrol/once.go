package podcontrol

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// RunsOnce reports whether a Pod must be confirmed gone before its replacement starts. This is so if both would have
// the same name, or would write to a volume that allows only one node.
func RunsOnce(r state.Reader, pod *corev1.Pod) bool {
	if ref := metav1.GetControllerOfNoCopy(pod); ref != nil {
		kind, ok := object.ByGVK(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind))
		if ok && kind.Workload != nil && kind.Workload.Sticky {
			return true
		}
	}
	for _, claim := range object.Claims(pod) {
		if writesAlone(r, state.Key{Namespace: pod.Namespace, Name: claim}, pod.Spec.NodeName) {
			return true
		}
	}
	return false
}

// writesAlone reports whether a claim's volume allows only one writing node at a time but is not tied to the given
// node, so that a replacement on another node could write to it too.
func writesAlone(r state.Reader, key state.Key, node string) bool {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
	if !ok {
		return false
	}
	volume, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: claim.Spec.VolumeName})
	return ok && object.VolumeNode(volume) != node && !object.SharedVolume(volume.Spec.AccessModes)
}
