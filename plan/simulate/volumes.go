package simulate

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// releasedVolumes lists the volumes that lose their claim, in the order of the claims. It skips ephemeral volumes,
// because they are always deleted with their Pod. It also lists the volumes whose data the commit message asks to
// delete, even if their claims are already gone or are recreated by a StatefulSet. deletes must not name a declared
// claim.
func releasedVolumes(before, after state.Reader, deletes []string) (released []plan.VolumeChange) {
	for volume := range state.List[*corev1.PersistentVolume](before, "") {
		claim := volumes.ClaimOf(before, volume)
		deleted := isDeleted(volume, deletes) || setsOffDeletion(before, after, volume)
		if !deleted && (!isBoundTo(claim, volume) || provision.IsEphemeral(claim)) {
			continue
		}
		current, exists := state.Get[*corev1.PersistentVolume](after, state.KeyOf(volume))
		if !deleted && exists && isBoundTo(volumes.ClaimOf(after, current), current) {
			continue
		}
		change := plan.VolumeChange{
			Namespace:   volume.Spec.ClaimRef.Namespace,
			Claim:       volume.Spec.ClaimRef.Name,
			Volume:      volume.Name,
			Size:        volume.Spec.Capacity.Storage().String(),
			Node:        provision.VolumeNode(volume),
			Provisioned: provision.IsProvisionedVolume(volume),
		}
		change.ComposeName = composeName(before, state.Key{Namespace: change.Namespace, Name: change.Claim})
		change.Unlimited = volume.Spec.CSI != nil &&
			volume.Spec.CSI.VolumeAttributes[dockeropts.SizeAttribute] == dockeropts.OpenSize
		if exists {
			change.KeptUntil = current.Annotations[provision.KeptUntilAnnotation]
		}
		if deleted {
			change.UsedBy = stillUsedBy(before, after, volume)
		}
		change.Deleted = deleted ||
			change.Provisioned && (!exists || current.Annotations[provision.EraseAnnotation] == "true")
		released = append(released, change)
	}
	slices.SortStableFunc(released, func(a, b plan.VolumeChange) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Claim, b.Claim))
	})
	return released
}

// setsOffDeletion reports whether the commit stops the last Pod of a volume whose deletion is pending.
func setsOffDeletion(before, after state.Reader, volume *corev1.PersistentVolume) bool {
	if !volumes.IsDeletionPending(volume) || volume.Status.Phase != corev1.VolumeBound {
		return false
	}
	current, exists := state.Get[*corev1.PersistentVolume](after, state.KeyOf(volume))
	isCancelled := exists && current.Annotations[provision.PendingDeletionAnnotation] == ""
	return !isCancelled && stillUsedBy(before, before, volume) != "" && stillUsedBy(before, after, volume) == ""
}

// pendingDeletions lists the deletions that earlier commits have requested, and that a plan does not cancel.
func pendingDeletions(r state.Reader, p *plan.Plan) (all []plan.PendingDeletion) {
	skipped := p.KeptClaims()
	for volume := range state.List[*corev1.PersistentVolume](r, "") {
		if !volumes.IsDeletionPending(volume) {
			continue
		}
		key := state.Key{Namespace: volume.Spec.ClaimRef.Namespace, Name: volume.Spec.ClaimRef.Name}
		if !slices.Contains(skipped, key.String()) {
			skipped = append(skipped, key.String())
			name := cmp.Or(composeName(r, key), key.String())
			all = append(all, plan.PendingDeletion{Claim: name, Cancel: p.Scope(r).Line(trailer.KeepVolume, key)})
		}
	}
	return all
}

// expiredClaimNotes returns a note for each claim that returns after its data has expired.
func expiredClaimNotes(before, after state.Reader) (notes []object.Problem) {
	for _, key := range newClaims(before, after) {
		if at, ok := volumes.ExpiredAt(before, key); ok && hasLostData(after, volumeOf(after, key)) {
			name := cmp.Or(composeName(after, key), key.String())
			message := name + " starts empty, because its data expired on " + at.UTC().Format(time.DateOnly)
			notes = append(notes, object.Problem{Code: object.CodeSuspiciousValue, Message: message})
		}
	}
	return notes
}

// stillUsedBy returns a Pod that uses a volume both before and after the commit, or "" if there is none.
func stillUsedBy(before, after state.Reader, volume *corev1.PersistentVolume) string {
	ref := volume.Spec.ClaimRef
	for _, pod := range volumes.PodsUsing(after, state.Key{Namespace: ref.Namespace, Name: ref.Name}) {
		if previous, ok := state.Get[*corev1.Pod](before, state.KeyOf(pod)); ok && previous.UID == pod.UID {
			return pod.Name
		}
	}
	return ""
}

// oversizedClaims lists the claims whose volume becomes larger than its disk.
func oversizedClaims(before, after state.Reader) (all []plan.OversizedClaim) {
	for volume := range state.List[*corev1.PersistentVolume](after, "") {
		node, ok := state.Get[*corev1.Node](after, state.Key{Name: provision.VolumeNode(volume)})
		if !ok || volume.Spec.ClaimRef == nil {
			continue
		}
		disk, exceeds := provision.ExceedsDisk(volume, node)
		previous, known := state.Get[*corev1.PersistentVolume](before, state.KeyOf(volume))
		if !exceeds || known && previous.Spec.Capacity.Storage().Cmp(*volume.Spec.Capacity.Storage()) >= 0 {
			continue
		}
		all = append(all, plan.OversizedClaim{
			Claim: volume.Spec.ClaimRef.Namespace + "/" + volume.Spec.ClaimRef.Name,
			Size:  volume.Spec.Capacity.Storage().String(),
			Node:  node.Name,
			Disk:  disk.String(),
		})
	}
	return all
}

// isDeleted reports whether the commit's message deletes a volume's data.
func isDeleted(volume *corev1.PersistentVolume, deletes []string) bool {
	ref := volume.Spec.ClaimRef
	return ref != nil && provision.IsProvisionedVolume(volume) && slices.Contains(deletes, ref.Namespace+"/"+ref.Name)
}

// undeclaredClaims returns the claims that desired does not declare. Only their data can be deleted.
func undeclaredClaims(claims []string, desired []plan.Desired) []string {
	claims = slices.Clone(claims)
	for i := 0; i < len(desired) && len(claims) > 0; i++ {
		if claim, ok := desired[i].Object.(*corev1.PersistentVolumeClaim); ok {
			claims = slices.DeleteFunc(claims, func(name string) bool { return name == state.KeyOf(claim).String() })
		}
	}
	return claims
}

// isBoundTo reports whether a claim, which may be nil, is bound to the volume and is not being deleted.
func isBoundTo(claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) bool {
	return claim != nil && claim.DeletionTimestamp == nil && claim.Spec.VolumeName == volume.Name
}
