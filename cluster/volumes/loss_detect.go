package volumes

import (
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/datasource"
	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// DetectDataLosses records the losses that show only after a rebuilt cluster has bound a claim: a node returns with
// another volume, the target has a backup of a later one, or a claim that looked new was not. It seals the
// volumes that have returned, so that the next rebuild makes the same choice.
func DetectDataLosses(tx *state.Txn, now time.Time) {
	claims := slices.Collect(state.List[*corev1.PersistentVolumeClaim](tx, ""))
	if len(claims) == 0 {
		return
	}
	rebuiltAt, isRebuilding := rebuildTime(tx)
	for _, claim := range claims {
		detectExpiredData(tx, claim)
		stored := BoundVolume(tx, claim)
		if stored == nil || !IsLocal(stored) || provision.IsEphemeral(claim) {
			continue
		}
		losses := append(lossesToOtherVolumes(tx, stored, now), lossesToLaterBackups(tx, stored, now)...)
		if len(losses) == 0 && isRebuilding && startedEmpty(tx, claim, stored, rebuiltAt) {
			losses = append(losses, newLoss(stored.Name, object.LossEmpty, time.Time{}, now))
		}
		for _, other := range returnedVolumes(tx, stored) {
			if !IsSealed(other) {
				// It keeps its generation: other volumes may have been used between it and the bound one.
				releaseReplaced(tx, other, stored, object.VolumeGeneration(other), now)
			}
		}
		if len(losses) == 0 {
			continue
		}
		volume := stored.DeepCopy()
		if lineage.AddLosses(volume, losses...) {
			tx.Update(volume)
		}
	}
}

// returnedVolumes returns the other volumes of a claim that nodes have reported, except those that are newer than the
// bound one.
func returnedVolumes(r state.Reader, bound *corev1.PersistentVolume) (returned []*corev1.PersistentVolume) {
	for other := range state.ListBy(r, tables.VolumesByClaim, claimKey(bound).String()) {
		isUnused := other.Spec.ClaimRef.UID == "" && !isMarkedForDeletion(other)
		if isUnused && provision.VolumeClass(other) == provision.VolumeClass(bound) && !supersedes(other, bound) {
			returned = append(returned, other)
		}
	}
	return returned
}

// HasReturnedVolume reports whether a node has brought another volume of a claim than its bound, local one.
func HasReturnedVolume(r state.Reader, bound *corev1.PersistentVolume, node string) bool {
	return IsLocal(bound) && slices.ContainsFunc(returnedVolumes(r, bound), func(other *corev1.PersistentVolume) bool {
		return provision.VolumeNode(other) == node
	})
}

// lossesToOtherVolumes returns a loss for each returned volume that nothing has replaced.
func lossesToOtherVolumes(r state.Reader, bound *corev1.PersistentVolume, now time.Time) (losses []object.DataLoss) {
	for _, other := range returnedVolumes(r, bound) {
		if hasLossAbout(bound, other) || Replacement(r, other) != nil {
			continue
		}
		loss := newLoss("beside "+other.Name, object.LossOtherVolume, time.Time{}, now)
		loss.Volume, loss.Node = other.Name, provision.VolumeNode(other)
		losses = append(losses, loss)
	}
	return losses
}

// lossesToLaterBackups returns a loss if a volume that has replaced the bound one was backed up.
func lossesToLaterBackups(r state.Reader, bound *corev1.PersistentVolume, now time.Time) []object.DataLoss {
	for _, backup := range ListedBackups(r, claimKey(bound)) {
		if lineage.IsLater(&backup, bound) {
			loss := newLoss(lineage.LaterBackupLossID(&backup), object.LossLaterBackup, time.Time{}, now)
			loss.Backup = backup.ID
			return []object.DataLoss{loss}
		}
	}
	return nil
}

// rebuildTime returns when a rebuilt cluster activated its first commit. ok is false if the cluster is new, or if a
// commit has converged since: all claims from before the rebuild have their volumes then.
func rebuildTime(r state.Reader) (at time.Time, ok bool) {
	for revision := range state.List[*object.Revision](r, "") {
		if revision.Status.Phase == object.RevisionConverged {
			return time.Time{}, false
		}
		activated := revision.Status.ActivatedAt
		if activated != nil && (at.IsZero() || activated.Time.Before(at)) {
			at = activated.Time
		}
	}
	return at, !at.IsZero() && hasPredecessor(r)
}

// hasPredecessor reports whether anything shows that the cluster is older than its store.
func hasPredecessor(r state.Reader) bool {
	cluster := tables.Cluster(r)
	if cluster == nil {
		return false
	}
	created := &cluster.CreationTimestamp
	for volume := range state.List[*corev1.PersistentVolume](r, "") {
		if volume.CreationTimestamp.Before(created) || len(DataLosses(volume)) > 0 {
			return true
		}
	}
	for backup := range state.List[*object.Backup](r, "") {
		if slices.ContainsFunc(backup.Status.Snapshots, func(s object.BackupSnapshot) bool {
			return s.Time.Before(created)
		}) {
			return true
		}
	}
	for node := range state.List[*corev1.Node](r, "") {
		if !object.NodeJoined(node) && IsOutOfService(node) {
			return true
		}
	}
	return false
}

// startedEmpty reports whether a claim that was declared before a rebuild has got a new, empty volume since.
func startedEmpty(
	r state.Reader, claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume, rebuiltAt time.Time,
) bool {
	if volume.CreationTimestamp.Time.Before(rebuiltAt) || len(lineage.Losses(volume)) > 0 {
		return false
	}
	isCopy := len(lineage.Replaced(volume)) > 0 || volume.Annotations[object.RestoredFromAnnotation] != ""
	if isCopy || datasource.Of(claim.Namespace, &claim.Spec).HasData() {
		return false
	}
	return !declaredAt(r, claim).After(rebuiltAt.Add(time.Second)) // timestamps are truncated
}

// declaredAt returns when a claim was created, or the StatefulSet that has wanted it ever since.
func declaredAt(r state.Reader, claim *corev1.PersistentVolumeClaim) time.Time {
	prefix, _, _ := object.SplitOrdinal(claim.Name)
	for set := range state.List[*appsv1.StatefulSet](r, claim.Namespace) {
		if set.Generation <= 1 && strings.HasSuffix(prefix, "-"+set.Name) {
			return set.CreationTimestamp.Time
		}
	}
	return claim.CreationTimestamp.Time
}
