package simulate

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

// released lists the volumes that lose their claim, in the order of the claims. It leaves out ephemeral volumes, which
// are deleted with every Pod. It adds the volumes whose data the commit's message wants deleted: their claims may be
// gone already, or be made again by a StatefulSet. deletes must not name a declared claim.
func released(before, after state.Reader, deletes []string) (lost []plan.VolumeChange) {
	for volume := range state.List[*corev1.PersistentVolume](before, "") {
		claim := volumes.Claim(before, volume)
		deleted := isDeleted(volume, deletes)
		if !deleted && (!has(claim, volume) || claim.Annotations[object.EphemeralAnnotation] == "true") {
			continue
		}
		now, exists := state.Get[*corev1.PersistentVolume](after, state.KeyOf(volume))
		if !deleted && exists && has(volumes.Claim(after, now), now) {
			continue
		}
		change := plan.VolumeChange{
			Namespace: volume.Spec.ClaimRef.Namespace,
			Claim:     volume.Spec.ClaimRef.Name,
			Volume:    volume.Name,
			Size:      volume.Spec.Capacity.Storage().String(),
			Node:      object.VolumeNode(volume),
			Made:      object.MadeVolume(volume),
		}
		if exists {
			change.KeptUntil = now.Annotations[object.KeptUntilAnnotation]
		}
		if deleted {
			change.UsedBy = stillUsedBy(before, after, volume)
		}
		change.Deleted = deleted || change.Made && (!exists || now.Annotations[object.EraseAnnotation] == "true")
		lost = append(lost, change)
	}
	slices.SortStableFunc(lost, func(a, b plan.VolumeChange) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Claim, b.Claim))
	})
	return lost
}

// stillUsedBy returns a Pod that uses a volume both before and after the commit, or "" if there is none.
func stillUsedBy(before, after state.Reader, volume *corev1.PersistentVolume) string {
	ref := volume.Spec.ClaimRef
	for _, pod := range volumes.Users(after, state.Key{Namespace: ref.Namespace, Name: ref.Name}) {
		if was, ok := state.Get[*corev1.Pod](before, state.KeyOf(pod)); ok && was.UID == pod.UID {
			return pod.Name
		}
	}
	return ""
}

// oversized lists the claims whose volume becomes larger than its disk.
func oversized(before, after state.Reader) (all []plan.Oversized) {
	for volume := range state.List[*corev1.PersistentVolume](after, "") {
		node, ok := state.Get[*corev1.Node](after, state.Key{Name: object.VolumeNode(volume)})
		if !ok || volume.Spec.ClaimRef == nil {
			continue
		}
		disk, exceeds := object.ExceedsDisk(volume, node)
		was, known := state.Get[*corev1.PersistentVolume](before, state.KeyOf(volume))
		if !exceeds || known && was.Spec.Capacity.Storage().Cmp(*volume.Spec.Capacity.Storage()) >= 0 {
			continue
		}
		all = append(all, plan.Oversized{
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
	if ref == nil || !object.MadeVolume(volume) {
		return false
	}
	claim := state.Key{Namespace: ref.Namespace, Name: ref.Name}
	return slices.Contains(deletes, claim.String())
}

// undeclared returns the claims that desired does not declare. Only their data can be deleted.
func undeclared(claims []string, desired []plan.Desired) []string {
	claims = slices.Clone(claims)
	for i := 0; i < len(desired) && len(claims) > 0; i++ {
		if claim, ok := desired[i].Object.(*corev1.PersistentVolumeClaim); ok {
			claims = slices.DeleteFunc(claims, func(name string) bool { return name == state.KeyOf(claim).String() })
		}
	}
	return claims
}

// has reports whether a claim, which may be nil, has a volume and keeps it.
func has(claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) bool {
	return claim != nil && claim.DeletionTimestamp == nil && claim.Spec.VolumeName == volume.Name
}
