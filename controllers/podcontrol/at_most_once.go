package podcontrol

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// MustNotRunTwice reports whether a Pod must be confirmed gone before its replacement starts. That is the case if both
// Pods would have the same name, or would write to a volume that allows only one node. It is also the case
// for a Compose service that may not overlap.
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
	return isSingleInstance(r, pod)
}

// isSingleInstance reports whether a Pod is the only container of a Compose service whose updates stop it first.
func isSingleInstance(r state.Reader, pod *corev1.Pod) bool {
	_, workload := tables.Owners(r, pod)
	if workload == nil || !overlap.HasOneContainer(workload) || upgrade.Deferred(r, upgrade.SingleInstance)(workload) {
		return false
	}
	d, isDeployment := workload.(*appsv1.Deployment)
	if !isDeployment {
		return !podstatus.PodFinished(pod)
	}
	ports, areKnown := listening.ReachablePorts(pod)
	servesNothing := areKnown && len(ports) == 0 // see isWorker
	return StopsFirst(r, d) || overlap.IsPreferred(d) && servesNothing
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
