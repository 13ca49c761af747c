package volumes

import (
	"cmp"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// IsExpected reports whether the repository declares a claim, or a StatefulSet that creates it.
func IsExpected(r state.Reader, claim state.Key) bool {
	if IsDeclared(r, claim) {
		return true
	}
	rest, _, ok := object.SplitOrdinal(claim.Name)
	for all := rest; ok; { // The name is TEMPLATE-SET-ORDINAL, and both parts may contain hyphens.
		if _, rest, ok = strings.Cut(rest, "-"); ok && hasTemplate(r, claim.Namespace, rest, all) {
			return true
		}
	}
	return false
}

// hasTemplate reports whether a declared StatefulSet may create claims whose names are prefix-ORDINAL.
func hasTemplate(r state.Reader, namespace, name, prefix string) bool {
	source := object.SourceName(object.KindFor[*appsv1.StatefulSet](), name)
	if _, ok := state.Get[*object.Source](r, state.Key{Namespace: namespace, Name: source}); !ok {
		return false
	}
	set, ok := state.Get[*appsv1.StatefulSet](r, state.Key{Namespace: namespace, Name: name})
	return !ok || slices.ContainsFunc(set.Spec.VolumeClaimTemplates, func(t corev1.PersistentVolumeClaim) bool {
		return t.Name+"-"+name == prefix
	})
}

// AwaitsClaim reports whether a commit has requested a task for a claim that is yet to be created.
func AwaitsClaim(r state.Reader, task *object.VolumeTask) bool {
	if task.Spec.Commit == "" || task.Spec.Node != "" || task.HoldsClaim() {
		return false
	}
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, ClaimOfTask(task))
	return (!ok || claim.DeletionTimestamp != nil) && IsExpected(r, ClaimOfTask(task))
}

// CancelRequested cancels the transfers that commits have requested, and for which cancel returns true.
func CancelRequested(tx *state.Txn, now time.Time, cancel func(*object.VolumeTask) bool) {
	for _, task := range slices.Collect(state.List[*object.VolumeTask](tx, "")) {
		if task.Spec.Commit != "" && cancel(task) {
			CancelTask(tx, task, now)
		}
	}
}

// Requester returns the followed submodule whose commit has requested a transfer, or "".
func Requester(r state.Reader, task *object.VolumeTask) string {
	if _, isOwn := tables.RevisionOf(r, task.Namespace, task.Spec.Commit); isOwn {
		return task.Namespace
	}
	return ""
}

// LastVolume returns the volume that a claim has, or that a new claim of this name would get, or nil.
func LastVolume(r state.Reader, key state.Key) *corev1.PersistentVolume {
	if claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key); ok {
		if volume := BoundVolume(r, claim); volume != nil && !isMarkedForDeletion(volume) {
			return volume
		}
	}
	claim := &corev1.PersistentVolumeClaim{}
	claim.Namespace, claim.Name = key.Namespace, key.Name
	return reservedFor(r, claim)
}

// NextVolume is like LastVolume, but does not wait for a LeftoverHolder to be removed.
func NextVolume(r state.Reader, key state.Key) *corev1.PersistentVolume {
	last := LastVolume(r, key)
	if last != nil && isClaimed(r, last) {
		return last
	}
	claim := &corev1.PersistentVolumeClaim{}
	claim.Namespace, claim.Name = key.Namespace, key.Name
	return cmp.Or(leftoverVolume(r, claim), last)
}

// OwnVolume returns the volume of this name if it belongs to a claim or has done so, and is not being deleted.
// Otherwise it returns nil.
func OwnVolume(r state.Reader, claim state.Key, name string) *corev1.PersistentVolume {
	for _, volume := range volumesOfClaim(r, claim) {
		if volume.Name == name && !isMarkedForDeletion(volume) {
			return volume
		}
	}
	return nil
}

// WasRestoredBy reports whether a commit has given a claim one of its volumes.
func WasRestoredBy(r state.Reader, claim state.Key, commit string) bool {
	return slices.ContainsFunc(volumesOfClaim(r, claim), func(volume *corev1.PersistentVolume) bool {
		return commit != "" && volume.Annotations[object.RestoredByAnnotation] == commit
	})
}

// Promise reserves a volume for a claim of another name, and removes its present claim. The new claim is treated like
// a former one: it waits for the volume, and rollouts stop the Pods that still use it.
func Promise(tx *state.Txn, name string, to state.Key, now time.Time) {
	volume, ok := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: name})
	if !ok || volume.Spec.ClaimRef == nil || claimKey(volume) == to {
		return
	}
	if isClaimed(tx, volume) {
		RemoveClaim(tx, ClaimOf(tx, volume), now)
	}
	if !slices.Contains(tables.FormerClaims(volume), to) {
		promised := volume.DeepCopy()
		SetFormerClaims(promised, append(provision.FormerClaims(volume), to.String()))
		tx.Update(promised)
	}
}

// LeftoverHolder returns the claim that has the volume which an unbound claim had before a rename, if the repository no
// longer has a use for it. That is so if the rename of a StatefulSet is reverted. Otherwise it returns nil.
func LeftoverHolder(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolumeClaim {
	if claim.Spec.VolumeName != "" || claim.DeletionTimestamp != nil {
		return nil
	}
	if volume := leftoverVolume(r, claim); volume != nil {
		return ClaimOf(r, volume)
	}
	return nil
}

// leftoverVolume returns the volume of the LeftoverHolder, or nil.
func leftoverVolume(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	for volume := range state.ListBy(r, tables.VolumesByFormerClaim, state.KeyOf(claim).String()) {
		holder := ClaimOf(r, volume)
		if isClaimed(r, volume) && holder.DeletionTimestamp == nil && !IsExpected(r, state.KeyOf(holder)) &&
			IsExpected(r, state.KeyOf(claim)) && !isMarkedForDeletion(volume) && matchesClassAndMode(claim, volume) {
			return volume
		}
	}
	return nil
}

// recordInRevision tells the commit that has requested a restore what it did. The claim must not have switched yet.
func recordInRevision(
	tx *state.Txn, task *object.VolumeTask, claim *corev1.PersistentVolumeClaim, newer []object.OneOffService,
) {
	if task.Spec.Commit == "" || tables.Level(tx) < object.RestoresLevel {
		return
	}
	old := BoundVolume(tx, claim)
	done := object.CompletedRestore{Volume: composeview.VolumeName(claim)}
	if tables.Level(tx) >= object.ProtectionLevel {
		done.NewerOneOffs = newer
	}
	switch backup := task.Status.Snapshot; {
	case task.Spec.Type == object.TaskRestore && backup != nil:
		done.Backup, done.BackupTime = backup.ID, backup.Time.UTC().Format(time.RFC3339)
		done.WALUntil = backup.WALUntil
		if tables.Level(tx) >= object.ProtectionLevel {
			recordShortfall(tx, &done, task)
		}
	case task.Spec.Type != object.TaskRebind || old == nil: // a rename gives its data to a claim that had none
		return
	}
	submodule := Requester(tx, task)
	if old != nil {
		scope := trailer.ForRepository(tables.Cluster(tx), submodule)
		done.Undo = scope.Line(trailer.RestoreVolume, done.Volume+"@"+old.Name)
	}
	for _, revision := range slices.Collect(state.List[*object.Revision](tx, "")) {
		if revision.Spec.Commit == task.Spec.Commit && revision.Spec.Submodule == submodule {
			recorded := revision.DeepCopy()
			recorded.Status.Restores = append(recorded.Status.Restores, done)
			tx.Require(revision) // its controller writes the rest of the status
			tx.SetStatus(recorded)
		}
	}
}

// recordShortfall records why the restore of a database lacks transactions from before the time that was asked for.
func recordShortfall(r state.Reader, done *object.CompletedRestore, task *object.VolumeTask) {
	source, backup := task.Spec.Restore, task.Status.Snapshot
	if source == nil || source.At == nil || !source.RollsForward {
		return
	}
	wanted := source.At
	if task.CreationTimestamp.Before(wanted) { // today's date
		wanted = &task.CreationTimestamp
	}
	if backup.DataTime().Time.Before(wanted.Time) {
		done.MissedTime = wanted
	}
	for _, volume := range volumesOfClaim(r, ClaimOfTask(task)) {
		if object.HistoryOf(volume) != backup.History && mayHaveBeenInUse(volume, wanted.Time) {
			done.OtherVolume = volume.Name
		}
	}
}

// mayHaveBeenInUse reports whether a volume may have had its claim's writes at a time.
func mayHaveBeenInUse(volume *corev1.PersistentVolume, at time.Time) bool {
	if IsSealed(volume) {
		return volume.CreationTimestamp.Time.Before(at) && at.Before(SealedAt(volume))
	}
	return volume.Status.Phase == corev1.VolumeBound && SealedAt(volume).Before(at) // its generation says since when
}
