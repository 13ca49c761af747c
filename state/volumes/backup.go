package volumes

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// veleroExcludes is Velero's Pod annotation that lists the names of volumes that are not backed up.
const veleroExcludes = "backup.velero.io/backup-volumes-excludes"

// BackupSkipped says why a claim is not meant to be backed up, or returns "". The claim needs no volume yet.
func BackupSkipped(r state.Reader, claim *corev1.PersistentVolumeClaim) string {
	switch {
	case tables.Backups(r) == nil:
		return "mainstay.yaml has no spec.backups"
	case tables.Level(r) < object.BackupsLevel:
		return "not all servers can make backups yet: upgrade the older ones"
	case claim.Annotations[object.EphemeralAnnotation] == "true":
		return "the volume is ephemeral"
	case claim.Annotations[object.BackupAnnotation] == "false":
		return fmt.Sprintf("the claim has the annotation %s: \"false\"", object.BackupAnnotation)
	case ptr.Deref(claim.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock:
		return "the volume is a block device"
	case claim.Annotations[object.BackupAnnotation] != "true" && isExcludedByPods(r, claim):
		return "its Pods list the volume in " + veleroExcludes
	}
	return ""
}

// isExcludedByPods reports whether a claim has Pods, and all exclude it. Velero backs a volume up if one Pod does not.
func isExcludedByPods(r state.Reader, claim *corev1.PersistentVolumeClaim) (excluded bool) {
	for pod := range state.ListBy(r, tables.PodsByClaim, state.KeyOf(claim).String()) {
		template := tables.DeclaredTemplate(r, pod)
		if template == nil {
			continue
		}
		for volume, name := range object.Claims(pod) {
			if name != claim.Name {
				continue
			}
			if excluded = slices.Contains(object.SplitList(template.Annotations[veleroExcludes]), volume); !excluded {
				return false
			}
		}
	}
	return excluded
}

// RecordSnapshots copies the list of snapshots in a task's status to the Backup of the repository. An empty list never
// replaces one with snapshots: a target that is not mounted looks empty, and must not lead to an empty volume.
func RecordSnapshots(tx *state.Txn, task *object.VolumeTask) {
	if task.Status.Listed && len(task.Status.Snapshots) > 0 {
		updateBackup(tx, RepositoryOfTask(task), func(s *object.BackupStatus) { s.Snapshots = task.Status.Snapshots })
	}
}

// RepositoryOfTask returns the claim whose restic repository a task uses, if it uses one.
func RepositoryOfTask(task *object.VolumeTask) state.Key {
	if source := task.Spec.Restore; source != nil {
		return state.Key{Namespace: source.Namespace, Name: source.Claim}
	}
	return ClaimOfTask(task)
}

// DiscardExpired records that a released volume has expired, if it had the newest data of a claim that is gone.
func DiscardExpired(tx *state.Txn, volume *corev1.PersistentVolume) {
	if ClaimOf(tx, volume) == nil && Replacement(tx, volume) == nil {
		updateBackup(tx, claimKey(volume), func(s *object.BackupStatus) {
			s.Discarded = s.Discarded || s.History == object.HistoryOf(volume)
		})
	}
}

// setDiscarded must be called in the transaction that deletes a claim's data, before a new claim can look for a backup.
func setDiscarded(tx *state.Txn, claim state.Key) {
	updateBackup(tx, claim, func(s *object.BackupStatus) { s.Discarded = true })
}

// ClearDiscarded lets a new claim get the backups of its name again.
func ClearDiscarded(tx *state.Txn, claim state.Key) {
	updateBackup(tx, claim, func(s *object.BackupStatus) { s.Discarded = false })
}

func updateBackup(tx *state.Txn, key state.Key, change func(*object.BackupStatus)) {
	backup, ok := state.Get[*object.Backup](tx, key)
	if !ok {
		return
	}
	changed := backup.DeepCopy()
	if change(&changed.Status); !apiequality.Semantic.DeepEqual(changed.Status, backup.Status) {
		tx.Require(backup)
		tx.SetStatus(changed)
	}
}
