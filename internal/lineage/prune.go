package lineage

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Pinned returns the IDs of the backups that pruning must keep, whatever the retention says: the one that would replace
// the volume, and those with writes whose loss no commit has accepted. backups are newest first.
func Pinned(volume *corev1.PersistentVolume, backups []object.BackupSnapshot) (ids []string) {
	if newest := Newest(volume, backups); newest != nil {
		ids = append(ids, newest.ID)
	}
	recorded := map[string]bool{}
	for _, loss := range Losses(volume) {
		recorded[loss.ID] = true
		if loss.Cause == object.LossLaterBackup && !loss.Accepted {
			ids = append(ids, loss.Backup)
		}
	}
	later := slices.IndexFunc(backups, func(backup object.BackupSnapshot) bool { return IsLater(&backup, volume) })
	if later >= 0 && !recorded[LaterBackupLossID(&backups[later])] { // The servers are about to record it.
		ids = append(ids, backups[later].ID)
	}
	return ids
}

// LaterBackupLossID returns the ID of the loss that a backup reveals, if it is later than the volume in use.
func LaterBackupLossID(backup *object.BackupSnapshot) string {
	return fmt.Sprint("behind ", backup.Generation)
}
