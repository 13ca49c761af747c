package volumes

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// BoundVolume returns the volume that a claim is bound to, nil if it has none or if the volume is gone.
func BoundVolume(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	volume := NamedVolume(r, claim)
	if volume == nil || volume.Spec.ClaimRef.UID != claim.UID {
		return nil
	}
	return volume
}

// NamedVolume returns the volume in a claim's volumeName if that volume's claimRef points back to the claim, or else
// nil. After a restart with old data, the claim and the volume may still have to be rebound.
func NamedVolume(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	if claim.Spec.VolumeName == "" {
		return nil
	}
	volume, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: claim.Spec.VolumeName})
	if !ok || !refersTo(volume, claim) {
		return nil
	}
	return volume
}

// refersTo reports whether a volume's claimRef has the claim's namespace and name. It ignores the UID, so an earlier
// claim of that name matches too.
func refersTo(volume *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) bool {
	ref := volume.Spec.ClaimRef
	return ref != nil && ref.Namespace == claim.Namespace && ref.Name == claim.Name
}

// ReservedVolume returns the volume that is reserved for an unbound claim and can be bound now, or nil. If the claim
// names a volume, only that one qualifies. Otherwise the result is the volume of an earlier claim with the same name,
// or a declared volume reserved for the claim. This is how data outlives its claim.
func ReservedVolume(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	if volume := reservedFor(r, claim); volume != nil && !isBlocked(r, volume, claim) {
		return volume
	}
	return nil
}

// reservedFor is like ReservedVolume, but also returns a volume that the claim must wait for.
func reservedFor(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	if claim.Spec.VolumeName != "" {
		volume := followVolumeName(r, claim)
		if volume == nil || !mayBind(claim, volume) {
			return nil
		}
		return volume
	}
	var last *corev1.PersistentVolume
	for volume := range state.ListBy(r, tables.VolumesByClaim, state.KeyOf(claim).String()) {
		if !isMarkedForDeletion(volume) && matchesClassAndMode(claim, volume) && Replacement(r, volume) == nil &&
			mayInherit(r, claim, volume) && usedMoreRecently(volume, last) {
			last = volume
		}
	}
	// If the renamed volume is still Bound, then the commit that declared this claim also removed the volume's current
	// claim. Such a commit reverts the rename.
	renamed := renamedFrom(r, claim)
	if last == nil || renamed != nil && isBound(renamed) && !isBound(last) {
		return renamed
	}
	return last
}

func isBound(volume *corev1.PersistentVolume) bool { return volume.Status.Phase == corev1.VolumeBound }

// usedMoreRecently reports whether volume a was bound more recently than volume b. b may be nil.
func usedMoreRecently(a, b *corev1.PersistentVolume) bool {
	if b == nil {
		return true
	}
	if genA, genB := object.VolumeGeneration(a), object.VolumeGeneration(b); genA != genB && min(genA, genB) > 0 {
		return genA > genB
	}
	return UsedLater(a, b)
}

// UsedLater is like usedMoreRecently for the volumes of different claims, whose generations are unrelated.
func UsedLater(a, b *corev1.PersistentVolume) bool {
	if b == nil {
		return true
	}
	if isBound(a) != isBound(b) {
		return isBound(a)
	}
	timeA, timeB := a.Status.LastPhaseTransitionTime, b.Status.LastPhaseTransitionTime
	if timeA != nil && timeB != nil && !timeA.Equal(timeB) && a.Status.Phase == b.Status.Phase {
		return timeB.Before(timeA)
	}
	return b.CreationTimestamp.Before(&a.CreationTimestamp)
}

// mayInherit reports whether a claim may take over a volume from an earlier claim of the same name. Deleting an
// ephemeral claim deletes its data. So an ephemeral claim inherits only the volume that its Pod used before the cluster
// was rebuilt. A namespace with EphemeralVolumes neither inherits a volume nor leaves one.
func mayInherit(r state.Reader, claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) bool {
	if object.SettingsOf(claim).EphemeralVolumes || provision.IsOfEphemeralNamespace(volume) {
		return false
	}
	if !provision.IsEphemeral(claim) || !provision.IsProvisionedVolume(volume) {
		return true
	}
	return volume.Spec.ClaimRef.UID == "" && len(PodsUsing(r, state.KeyOf(claim))) > 0
}

// mayBind reports whether a claim may bind to the volume in its volumeName. The volume must be free, belong to a
// claim in the same namespace, or have belonged to this claim.
func mayBind(claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) bool {
	if isMarkedForDeletion(volume) || !matchesClassAndMode(claim, volume) {
		return false
	}
	if volume.Spec.ClaimRef == nil {
		return satisfies(claim, volume)
	}
	return volume.Spec.ClaimRef.Namespace == claim.Namespace ||
		slices.Contains(tables.FormerClaims(volume), state.KeyOf(claim))
}

// isMarkedForDeletion reports whether a volume is being deleted, or will be once no Pod uses it.
func isMarkedForDeletion(volume *corev1.PersistentVolume) bool {
	return isBeingDeleted(volume) || volume.Annotations[provision.PendingDeletionAnnotation] != ""
}

// isBeingDeleted reports whether a volume or its data is being deleted.
func isBeingDeleted(volume *corev1.PersistentVolume) bool {
	return volume.DeletionTimestamp != nil || volume.Annotations[provision.EraseAnnotation] == "true"
}

// isClaimed reports whether the volume's claim exists and refers back to the volume.
func isClaimed(r state.Reader, volume *corev1.PersistentVolume) bool {
	claim := ClaimOf(r, volume)
	return claim != nil && claim.Spec.VolumeName == volume.Name
}

// ClaimOf returns the claim in a volume's claimRef, or nil if there is none.
func ClaimOf(r state.Reader, volume *corev1.PersistentVolume) *corev1.PersistentVolumeClaim {
	if volume.Spec.ClaimRef == nil {
		return nil
	}
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](r, claimKey(volume))
	return claim
}

// matchesClassAndMode reports whether a claim asks for this kind of volume: the claim specifies either no class or the
// volume's class, and the volume modes match.
func matchesClassAndMode(claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) bool {
	class, hasClass := provision.ClaimClass(claim)
	return (!hasClass || class == provision.VolumeClass(volume)) &&
		modeOf(claim.Spec.VolumeMode) == modeOf(volume.Spec.VolumeMode)
}

func modeOf(mode *corev1.PersistentVolumeMode) corev1.PersistentVolumeMode {
	return ptr.Deref(mode, corev1.PersistentVolumeFilesystem)
}

// AvailableVolumes returns the unclaimed declared volumes that satisfy an unbound claim, smallest first.
func AvailableVolumes(r state.Reader, claim *corev1.PersistentVolumeClaim) (available []*corev1.PersistentVolume) {
	if claim.Spec.VolumeName != "" {
		return nil
	}
	class := className(r, claim)
	for volume := range state.ListBy(r, tables.VolumesByClaim, "") {
		if provision.VolumeClass(volume) == class && !isMarkedForDeletion(volume) && satisfies(claim, volume) {
			available = append(available, volume)
		}
	}
	slices.SortStableFunc(available, func(a, b *corev1.PersistentVolume) int {
		return a.Spec.Capacity.Storage().Cmp(*b.Spec.Capacity.Storage())
	})
	return available
}

// satisfies reports whether a declared volume has what a claim asks for.
func satisfies(claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) bool {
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

// MountableOn reports whether a volume can be mounted on a node.
func MountableOn(volume *corev1.PersistentVolume, node *corev1.Node) bool {
	affinity := volume.Spec.NodeAffinity
	if affinity == nil || affinity.Required == nil {
		return true
	}
	if pinnedNode := provision.VolumeNode(volume); pinnedNode != "" && provision.IsProvisionedVolume(volume) {
		return pinnedNode == node.Name
	}
	selector, err := nodeaffinity.NewNodeSelector(affinity.Required)
	return err == nil && selector.Match(node)
}

// PodsUsing returns the Pods that may be using a claim.
func PodsUsing(r state.Reader, claim state.Key) (pods []*corev1.Pod) {
	for pod := range state.ListBy(r, tables.PodsByClaim, claim.String()) {
		if MayUseVolumes(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// MayUseVolumes reports whether a Pod may be using its volumes. That is the case if the Pod is bound to a node, and the
// node has not yet reported all of the Pod's containers as terminated. The phase is not enough, because an evicted Pod
// is Failed while its containers are still running.
func MayUseVolumes(pod *corev1.Pod) bool {
	running := func(c corev1.ContainerStatus) bool { return c.State.Running != nil }
	return pod.Spec.NodeName != "" && (!podstatus.PodFinished(pod) ||
		slices.ContainsFunc(pod.Status.InitContainerStatuses, running) ||
		slices.ContainsFunc(pod.Status.ContainerStatuses, running))
}

// WritesSingleNodeVolume reports whether a Pod may write to a claim whose volume only one node can use at a time.
func WritesSingleNodeVolume(r state.Reader, namespace string, spec *corev1.PodSpec) bool {
	return slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool {
		if v.PersistentVolumeClaim == nil || v.PersistentVolumeClaim.ReadOnly {
			return false
		}
		key := state.Key{Namespace: namespace, Name: v.PersistentVolumeClaim.ClaimName}
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
		return ok && !allowsSeveralNodes(r, claim)
	})
}
