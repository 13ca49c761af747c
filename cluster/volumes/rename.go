package volumes

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxFormerClaims is how many renames of a claim can be reverted. It bounds the size of the annotation.
const maxFormerClaims = 32

// recordRename adds the volume's claim to its former claims, because the volume is about to be bound to a claim with a
// different name.
func recordRename(volume *corev1.PersistentVolume, renamed state.Key) {
	var names []string
	for _, former := range append(tables.FormerClaims(volume), claimKey(volume)) {
		switch {
		case former == renamed:
		case former.Namespace == renamed.Namespace:
			names = append(names, former.Name)
		default:
			names = append(names, former.String())
		}
	}
	SetFormerClaims(volume, names)
}

// SetFormerClaims sets the names that provision.FormerClaims returns.
func SetFormerClaims(volume *corev1.PersistentVolume, names []string) {
	if len(names) == 0 {
		return
	}
	names = names[max(0, len(names)-maxFormerClaims):]
	metav1.SetMetaDataAnnotation(&volume.ObjectMeta, provision.FormerClaimsAnnotation, strings.Join(names, ","))
}

// renamedFrom returns the volume that a claim of this name had before a rename. The volume qualifies only if its
// current claim is gone or is being deleted. renamedFrom returns nil if there is no such volume.
func renamedFrom(r state.Reader, claim *corev1.PersistentVolumeClaim) (last *corev1.PersistentVolume) {
	if provision.IsEphemeral(claim) {
		return nil
	}
	for volume := range state.ListBy(r, tables.VolumesByFormerClaim, state.KeyOf(claim).String()) {
		if !isMarkedForDeletion(volume) && matchesClassAndMode(claim, volume) && Replacement(r, volume) == nil &&
			!hasClaimant(r, volume) && usedMoreRecently(volume, last) {
			last = volume
		}
	}
	return last
}

// hasClaimant reports whether a claim that is not being deleted is bound to the volume, or is about to be.
func hasClaimant(r state.Reader, volume *corev1.PersistentVolume) bool {
	switch holder := ClaimOf(r, volume); {
	case holder == nil || holder.DeletionTimestamp != nil:
		if IsDeclared(r, claimKey(volume)) { // it will be recreated
			return true
		}
	case holder.Spec.VolumeName == "":
		return true
	}
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, volume.Spec.ClaimRef.Namespace) {
		if claim.Spec.VolumeName == volume.Name && claim.DeletionTimestamp == nil {
			return true
		}
	}
	return false
}

// isHeldByOther reports whether the volume is still bound to a claim with a different name, or is still used by that
// claim's Pods. In a rebuilt cluster, a Pod can outlive its claim.
func isHeldByOther(r state.Reader, volume *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) bool {
	if volume.Spec.ClaimRef == nil || refersTo(volume, claim) {
		return false
	}
	return isClaimed(r, volume) || ClaimOf(r, volume) == nil && len(PodsUsing(r, claimKey(volume))) > 0
}

// isBlocked reports whether a claim must wait for the volume that is reserved for it.
func isBlocked(r state.Reader, volume *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) bool {
	return isHeldByOther(r, volume, claim) || whyInDoubt(r, volume) != ""
}

// BlockedVolume returns the volume that is reserved for an unbound claim but still held by another claim, or that may
// be outdated (see AwaitedVolume). Otherwise it returns nil. The claim must wait instead of getting an empty volume.
func BlockedVolume(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	if volume := reservedFor(r, claim); volume != nil && isBlocked(r, volume, claim) {
		return volume
	}
	return nil
}

// ReturnsToFormerClaim reports whether a volume is reserved for an unbound claim that has one of its former names.
func ReturnsToFormerClaim(r state.Reader, volume *corev1.PersistentVolume) bool {
	for _, key := range tables.FormerClaims(volume) {
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
		if !ok || claim.Spec.VolumeName != "" {
			continue
		}
		if reserved := reservedFor(r, claim); reserved != nil && reserved.Name == volume.Name {
			return true
		}
	}
	return false
}

// claimKey returns the key of the claim in a volume's claimRef. The volume must have a claimRef.
func claimKey(volume *corev1.PersistentVolume) state.Key {
	return state.Key{Namespace: volume.Spec.ClaimRef.Namespace, Name: volume.Spec.ClaimRef.Name}
}

// BlockingPods returns the Pods that must stop before a Pod with this spec can start. They use one of the same volumes
// through a claim that has since been renamed.
func BlockingPods(r state.Reader, namespace string, spec *corev1.PodSpec) (pods []*corev1.Pod) {
	for _, v := range spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		key := state.Key{Namespace: namespace, Name: v.PersistentVolumeClaim.ClaimName}
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
		if !ok || claim.Status.Phase == corev1.ClaimBound {
			continue
		}
		volume := BlockedVolume(r, claim)
		if volume == nil || IsDeclared(r, claimKey(volume)) {
			continue
		}
		if holder := ClaimOf(r, volume); holder == nil || holder.DeletionTimestamp != nil {
			pods = append(pods, PodsUsing(r, claimKey(volume))...)
		}
	}
	return pods
}
