package volumes

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// DataLosses returns the losses of a volume that no commit has accepted, oldest first.
func DataLosses(volume *corev1.PersistentVolume) []object.DataLoss {
	return slices.DeleteFunc(lineage.Losses(volume), func(loss object.DataLoss) bool { return loss.Accepted })
}

// AcceptDataLosses records that a commit has confirmed the losses of a claim. A backup follows, so that the
// confirmation outlasts the volume.
func AcceptDataLosses(tx *state.Txn, claim state.Key) {
	current := LastVolume(tx, claim)
	if current != nil && len(DataLosses(current)) > 0 && whyNoRequest(tx, claim) == "" {
		updateBackup(tx, claim, func(s *object.BackupStatus) { s.Requests.Made++ })
	}
	for _, stored := range volumesOfClaim(tx, claim) {
		volume := stored.DeepCopy()
		if claimKey(volume) == claim && lineage.AcceptLosses(volume) {
			tx.Update(volume)
		}
	}
}

// VolumeWithLostWrites returns the stored volume that may have the writes which a volume has lost, or nil.
func VolumeWithLostWrites(
	r state.Reader, volume *corev1.PersistentVolume, loss *object.DataLoss,
) (found *corev1.PersistentVolume) {
	for _, other := range siblings(r, volume) {
		if other.Name == volume.Name || isMarkedForDeletion(other) {
			continue
		}
		if isAbout(loss, other) && usedMoreRecently(other, found) {
			found = other
		}
	}
	return found
}

// isAbout reports whether the writes of a loss went to a volume, or to the one that it is a copy of.
func isAbout(loss *object.DataLoss, volume *corev1.PersistentVolume) bool {
	return loss.Volume == volume.Name || loss.History == object.HistoryOf(volume)
}

// hasLossAbout reports whether a volume records that it lacks the writes to another, accepted or not.
func hasLossAbout(volume, other *corev1.PersistentVolume) bool {
	return slices.ContainsFunc(lineage.Losses(volume), func(loss object.DataLoss) bool { return isAbout(&loss, other) })
}

// HasLostWrites reports whether a released volume may have writes whose loss no commit has accepted.
func HasLostWrites(r state.Reader, released *corev1.PersistentVolume) bool {
	current := LastVolume(r, claimKey(released))
	if current == nil || current.Name == released.Name || isMarkedForDeletion(released) {
		return false
	}
	return slices.ContainsFunc(DataLosses(current), func(loss object.DataLoss) bool { return isAbout(&loss, released) })
}

func newLoss(id string, cause object.LossCause, from, now time.Time) object.DataLoss {
	loss := object.DataLoss{ID: id, Cause: cause, Until: now.UTC().Truncate(time.Second)}
	if !from.After(now) { // otherwise a clock was wrong
		loss.From = from.UTC().Truncate(time.Second)
	}
	return loss
}

// withWritesOn returns a loss whose writes went to a volume.
func withWritesOn(loss object.DataLoss, volume *corev1.PersistentVolume) object.DataLoss {
	loss.Volume, loss.Node = volume.Name, provision.VolumeNode(volume)
	loss.History = object.HistoryOf(volume)
	return loss
}

// recordRestore records on the new volume of a Restore where its data is from, and what it lacks. It changes the given
// task only.
func recordRestore(r state.Reader, task *object.VolumeTask, now time.Time) {
	volume, backup := task.Spec.NewVolume, task.Status.Snapshot
	previous := LastVolume(r, ClaimOfTask(task))
	loss := newLoss(volume.Name, object.LossEmpty, time.Time{}, now)
	if backup != nil {
		annotate(volume, object.RestoredFromAnnotation, backup.History)
		annotate(volume, object.RestoredBackupAnnotation, backup.ID)
		loss = newLoss(volume.Name, object.LossRestored, backup.DataTime().Time, now)
		loss.Backup, loss.History = backup.ID, backup.History
		if backup.WALUntil != nil {
			annotate(volume, object.RestoredUntilAnnotation, backup.WALUntil.UTC().Format(time.RFC3339))
			loss.RolledForward = true
		}
	}
	if previous != nil {
		lineage.AddLosses(volume, lineage.Losses(previous)...)
		if backup == nil || !lineage.IsLater(backup, previous) {
			loss = withWritesOn(loss, previous)
			loss.Unreachable = unreachableSince(r, loss.Node)
		}
	}
	hadData := previous != nil || backup != nil && IsOwnRestore(task)
	if !hadData {
		return
	}
	lineage.AddLosses(volume, lineage.ParseLosses(task.Status.DataLosses)...)
	if task.Spec.Commit != "" {
		lineage.AcceptLosses(volume)
		return
	}
	lineage.AddLosses(volume, loss)
}

// unreachableSince returns zero if a node is reachable or unknown.
func unreachableSince(r state.Reader, name string) time.Time {
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: name})
	if !ok || !object.NodeUnreachable(node) {
		return time.Time{}
	}
	for _, c := range node.Status.Conditions {
		if c.Type == corev1.NodeReady {
			return c.LastTransitionTime.UTC().Truncate(time.Second)
		}
	}
	return time.Time{}
}

// recordSwitch records that a claim has used an outdated volume until now, instead of a newer one. It changes the
// given newer volume only.
func recordSwitch(newer, outdated *corev1.PersistentVolume, task *object.VolumeTask, now time.Time) {
	loss := newLoss(string(task.UID), object.LossOtherVolume, time.Time{}, now)
	loss.Volume, loss.Node = outdated.Name, provision.VolumeNode(outdated)
	lineage.AddLosses(newer, loss)
}

// BindLastCopy binds a claim to its LastCopy, which lacks all that Pods have written to its successor.
func BindLastCopy(tx *state.Txn, claim *corev1.PersistentVolumeClaim, sealed *corev1.PersistentVolume, now time.Time) {
	node, successor := lineage.SealedBy(sealed)
	loss := newLoss("after "+successor, object.LossOtherVolume, SealedAt(sealed), now)
	loss.Volume, loss.Node = successor, node
	volume := sealed.DeepCopy()
	lineage.AddLosses(volume, loss)
	Bind(tx, claim, volume, now)
}
