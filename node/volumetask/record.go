package volumetask

import (
	"context"
	"fmt"
	"io"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/restic"
)

// record performs a task of the type object.TaskRecord.
func (j *Job) record(ctx context.Context, repo *restic.Repo, _ *object.VolumeTaskStatus) error {
	snapshots, err := repo.Snapshots(ctx)
	if err != nil {
		return err
	}
	return j.recordRestore(ctx, repo, snapshots)
}

// recordRestore tells the repository where the data of a restored volume is from, unless it shows that already. Until
// the volume has a backup, the newest one is of the data that the restore has replaced, and a rebuild would choose it.
func (j *Job) recordRestore(ctx context.Context, repo *restic.Repo, snapshots []restic.Snapshot) error {
	backups := restic.Backups(snapshots, j.Store)
	if len(backups) == 0 || j.Volume.Annotations[object.RestoredByAnnotation] == "" {
		return nil
	}
	newest := backups[0]
	if record, ok := restic.RestoreAfter(snapshots, j.Store, newest); ok {
		newest = record
	}
	if newest.History == object.HistoryOf(j.Volume) {
		return nil
	}
	explain := func(_ context.Context, w io.Writer) error {
		const text = "Commit %s has replaced the data. The tags of this snapshot say with which.\n"
		_, err := fmt.Fprintf(w, text, j.Volume.Annotations[object.RestoredByAnnotation])
		return err
	}
	_, err := repo.BackupStream(ctx, explain, recordOf(j.Volume))
	if err != nil {
		return fmt.Errorf("record the restore, which a rebuild would undo: %w", err)
	}
	return nil
}

func recordOf(volume *corev1.PersistentVolume) restic.Snapshot {
	return restic.Snapshot{
		Kind:           restic.KindRestore,
		File:           "restore",
		History:        object.HistoryOf(volume),
		Generation:     lineage.BackupGeneration(volume),
		RestoredFrom:   volume.Annotations[object.RestoredFromAnnotation],
		RestoredBackup: volume.Annotations[object.RestoredBackupAnnotation],
		RestoredUntil:  volume.Annotations[object.RestoredUntilAnnotation],
		DataLosses:     volume.Annotations[object.DataLossAnnotation],
	}
}

// lostVolume returns the volume whose data a restore of the newest backup continues, or nil. That is the one that the
// servers know, unless the repository has the record of a later restore, as it may after a rebuild.
func (j *Job) lostVolume(snapshots []restic.Snapshot, newest restic.Snapshot) *corev1.PersistentVolume {
	record, ok := restic.RestoreAfter(snapshots, j.Store, newest)
	if !ok || j.Volume != nil && record.Generation <= lineage.BackupGeneration(j.Volume) {
		return j.Volume
	}
	volume := &corev1.PersistentVolume{}
	volume.Name = record.History
	volume.Annotations = map[string]string{
		object.GenerationAnnotation:     fmt.Sprint(record.Generation),
		object.RestoredFromAnnotation:   record.RestoredFrom,
		object.RestoredBackupAnnotation: record.RestoredBackup,
		object.RestoredUntilAnnotation:  record.RestoredUntil,
		object.DataLossAnnotation:       record.DataLosses,
	}
	return volume
}
