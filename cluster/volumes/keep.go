package volumes

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// deletedByAnnotation is the commit that has requested a volume's deletion.
const deletedByAnnotation = "mainstay.dev/deleted-by"

// IsDeletionPending reports whether a commit has asked to delete a volume's data, and that can still be cancelled.
func IsDeletionPending(volume *corev1.PersistentVolume) bool {
	return CanBeKept(volume) && volume.Annotations[provision.PendingDeletionAnnotation] != ""
}

// IsLegacyDeletion reports whether a pending deletion was requested before trailers could name their cluster.
func IsLegacyDeletion(volume *corev1.PersistentVolume) bool {
	return IsDeletionPending(volume) && volume.Annotations[deletedByAnnotation] == ""
}

// CanBeKept reports whether a volume's data is to be deleted or to expire, and that can still be cancelled.
func CanBeKept(volume *corev1.PersistentVolume) bool {
	isEphemeral := volume.Annotations[provision.PendingDeletionAnnotation] == provision.DeletionWithPod
	hasDeadline := volume.Annotations[provision.KeptUntilAnnotation] != ""
	return hasDeadline && volume.Spec.ClaimRef != nil && !isEphemeral && !isBeingDeleted(volume)
}

// Keepable returns the volumes that CanBeKept, and that belong to one of the claims or are deleted by one of the
// commits. Their hashes may be abbreviated.
func Keepable(r state.Reader, claims []state.Key, commits []string) (found []*corev1.PersistentVolume) {
	if len(claims) == 0 && len(commits) == 0 {
		return nil
	}
	for volume := range state.List[*corev1.PersistentVolume](r, "") {
		deletes := func(commit string) bool { return isDeletedBy(r, volume, commit) }
		if CanBeKept(volume) && (slices.Contains(claims, claimKey(volume)) || slices.ContainsFunc(commits, deletes)) {
			found = append(found, volume)
		}
	}
	return found
}

func isDeletedBy(r state.Reader, volume *corev1.PersistentVolume, commit string) bool {
	if !IsDeletionPending(volume) {
		return false
	}
	if requester := volume.Annotations[deletedByAnnotation]; requester != "" {
		return strings.HasPrefix(requester, commit)
	}
	for revision := range state.List[*object.Revision](r, "") { // an older version has applied the request
		if strings.HasPrefix(revision.Spec.Commit, commit) {
			requested := revision.RequestedDeletions()
			return requested != nil && slices.Contains(requested.Claims, claimKey(volume).String())
		}
	}
	return false
}

// Keep cancels the deletion of a volume that CanBeKept. If the volume is released, its retention period starts again.
func Keep(tx *state.Txn, name string) {
	volume, ok := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: name})
	if !ok {
		return
	}
	kept := volume.DeepCopy()
	ClearDeadline(kept)
	delete(kept.Annotations, provision.PendingDeletionAnnotation)
	tx.Update(kept)
	if !IsDeletionPending(volume) {
		return
	}
	key := claimKey(volume)
	ClearDiscarded(tx, key)
	if isClaimed(tx, volume) && IsExpected(tx, key) && !IsDeclared(tx, key) { // DeleteData has removed the claim
		state.Edit(tx, key, func(claim *corev1.PersistentVolumeClaim) { claim.DeletionTimestamp = nil })
	}
}
