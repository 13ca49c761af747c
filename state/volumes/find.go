package volumes

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Bound returns the volume that a claim is bound to, nil if it has none or if the volume is gone.
func Bound(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	volume := Named(r, claim)
	if volume == nil || volume.Spec.ClaimRef.UID != claim.UID {
		return nil
	}
	return volume
}

// Named returns the volume that a claim names and that names the claim, nil if there is none. After a restart with old
// data, they may still have to be bound again.
func Named(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	if claim.Spec.VolumeName == "" {
		return nil
	}
	volume, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: claim.Spec.VolumeName})
	if !ok || !belongs(volume, claim) {
		return nil
	}
	return volume
}

// belongs reports whether a volume's claimRef has the claim's namespace and name. It ignores the UID, so an earlier
// claim of that name matches too.
func belongs(volume *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) bool {
	ref := volume.Spec.ClaimRef
	return ref != nil && ref.Namespace == claim.Namespace && ref.Name == claim.Name
}

// Own returns the volume that is meant for an unbound claim, or nil. If the claim names a volume, only that one
// qualifies. Otherwise it is a volume released by an earlier claim of the same name, or a declared volume reserved for
// the claim. This is how data outlives its claim.
func Own(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	if name := claim.Spec.VolumeName; name != "" {
		volume, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: name})
		if !ok || !mayTake(r, claim, volume) {
			return nil
		}
		return volume
	}
	var newest *corev1.PersistentVolume
	for volume := range state.ListBy(r, tables.VolumesByClaim, state.KeyOf(claim).String()) {
		if doomed(volume) || !sameKind(claim, volume) || !inherits(r, claim, volume) {
			continue
		}
		if newest == nil || newest.CreationTimestamp.Before(&volume.CreationTimestamp) {
			newest = volume
		}
	}
	return newest
}

// inherits reports whether a claim may take over a volume from an earlier claim of the same name. Deleting an ephemeral
// claim deletes its data, so such a claim inherits only the volume that its Pod used before the cluster was rebuilt.
func inherits(r state.Reader, claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) bool {
	if claim.Annotations[object.EphemeralAnnotation] != "true" || !object.MadeVolume(volume) {
		return true
	}
	return volume.Spec.ClaimRef.UID == "" && len(Users(r, state.KeyOf(claim))) > 0
}

// mayTake reports whether a claim may have the volume that it names. The volume must be free, or released by a claim in
// the same namespace.
func mayTake(r state.Reader, claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) bool {
	if doomed(volume) || !sameKind(claim, volume) {
		return false
	}
	if volume.Spec.ClaimRef == nil {
		return suits(claim, volume)
	}
	return belongs(volume, claim) || volume.Spec.ClaimRef.Namespace == claim.Namespace && !claimed(r, volume)
}

// doomed reports whether a volume is being deleted, or will be once no Pod uses it.
func doomed(volume *corev1.PersistentVolume) bool {
	return beingDeleted(volume) || volume.Annotations[object.UnwantedAnnotation] != ""
}

// beingDeleted reports whether a volume or its data is being deleted.
func beingDeleted(volume *corev1.PersistentVolume) bool {
	return volume.DeletionTimestamp != nil || volume.Annotations[object.EraseAnnotation] == "true"
}

// claimed reports whether the volume's claim exists and refers back to it.
func claimed(r state.Reader, volume *corev1.PersistentVolume) bool {
	claim := Claim(r, volume)
	return claim != nil && claim.Spec.VolumeName == volume.Name
}

// Claim returns the claim that a volume names, nil if there is none.
func Claim(r state.Reader, volume *corev1.PersistentVolume) *corev1.PersistentVolumeClaim {
	ref := volume.Spec.ClaimRef
	if ref == nil {
		return nil
	}
	key := state.Key{Namespace: ref.Namespace, Name: ref.Name}
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
	if !ok {
		return nil
	}
	return claim
}

// sameKind reports whether a claim asks for this kind of volume: it names no class or the volume's, and both are file
// systems or both are devices.
func sameKind(claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) bool {
	class, named := object.ClaimClass(claim)
	return (!named || class == object.VolumeClass(volume)) &&
		modeOf(claim.Spec.VolumeMode) == modeOf(volume.Spec.VolumeMode)
}

func modeOf(mode *corev1.PersistentVolumeMode) corev1.PersistentVolumeMode {
	return ptr.Deref(mode, corev1.PersistentVolumeFilesystem)
}

// Free returns the unclaimed declared volumes that suit an unbound claim, smallest first.
func Free(r state.Reader, claim *corev1.PersistentVolumeClaim) (free []*corev1.PersistentVolume) {
	if claim.Spec.VolumeName != "" {
		return nil
	}
	class := className(r, claim)
	for volume := range state.ListBy(r, tables.VolumesByClaim, "") {
		if object.VolumeClass(volume) == class && !doomed(volume) && suits(claim, volume) {
			free = append(free, volume)
		}
	}
	slices.SortStableFunc(free, func(a, b *corev1.PersistentVolume) int {
		return a.Spec.Capacity.Storage().Cmp(*b.Spec.Capacity.Storage())
	})
	return free
}

// suits reports whether a declared volume has what a claim asks for.
func suits(claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) bool {
	for _, mode := range claim.Spec.AccessModes {
		if !slices.Contains(volume.Spec.AccessModes, mode) {
			return false
		}
	}
	selector, err := metav1.LabelSelectorAsSelector(claim.Spec.Selector)
	if claim.Spec.Selector == nil {
		selector = labels.Everything()
	}
	return err == nil && selector.Matches(labels.Set(volume.Labels)) &&
		modeOf(claim.Spec.VolumeMode) == modeOf(volume.Spec.VolumeMode) &&
		volume.Spec.Capacity.Storage().Cmp(*claim.Spec.Resources.Requests.Storage()) >= 0
}

// Reaches reports whether a volume can be mounted on a node.
func Reaches(volume *corev1.PersistentVolume, node *corev1.Node) bool {
	affinity := volume.Spec.NodeAffinity
	if affinity == nil || affinity.Required == nil {
		return true
	}
	if only := object.VolumeNode(volume); only != "" && object.MadeVolume(volume) {
		return only == node.Name
	}
	selector, err := nodeaffinity.NewNodeSelector(affinity.Required)
	return err == nil && selector.Match(node)
}

// Users returns the Pods that may be using a claim.
func Users(r state.Reader, claim state.Key) (pods []*corev1.Pod) {
	for pod := range state.ListBy(r, tables.PodsByClaim, claim.String()) {
		if Using(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// Using reports whether a Pod may be using its volumes: it is bound to a node that has not yet reported all its
// containers as ended. The phase is not enough, because an evicted Pod is Failed while its containers still run.
func Using(pod *corev1.Pod) bool {
	running := func(c corev1.ContainerStatus) bool { return c.State.Running != nil }
	return pod.Spec.NodeName != "" && (!object.PodFinished(pod) ||
		slices.ContainsFunc(pod.Status.InitContainerStatuses, running) ||
		slices.ContainsFunc(pod.Status.ContainerStatuses, running))
}

// WritesAlone reports whether a Pod may write to a claim whose volume is not shared.
func WritesAlone(r state.Reader, namespace string, spec *corev1.PodSpec) bool {
	return slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool {
		if v.PersistentVolumeClaim == nil || v.PersistentVolumeClaim.ReadOnly {
			return false
		}
		key := state.Key{Namespace: namespace, Name: v.PersistentVolumeClaim.ClaimName}
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
		if !ok {
			return false
		}
		if volume := Bound(r, claim); volume != nil {
			return !object.SharedVolume(volume.Spec.AccessModes)
		}
		return !object.SharedVolume(claim.Spec.AccessModes)
	})
}
