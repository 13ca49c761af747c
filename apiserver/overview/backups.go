package overview

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Backup summarizes the backups of a claim.
type Backup struct {
	Last        time.Time          `json:"last,omitzero"`     // the time of the last good backup
	Verified    time.Time          `json:"verified,omitzero"` // the time of the last one that was read back
	Consistency object.Consistency `json:"consistency,omitempty"`
	Bytes       int64              `json:"bytes,omitempty"`
	DumpBytes   int64              `json:"dumpBytes,omitempty"`
	Skipped     string             `json:"skipped,omitempty"`
}

// Transfer is the progress of a move, a clone or a restore.
type Transfer struct {
	Type       object.TaskType `json:"type"`
	Node       string          `json:"node,omitempty"`
	DoneBytes  int64           `json:"doneBytes"`
	TotalBytes int64           `json:"totalBytes"` // 0 if unknown
}

// addBackupAndTransfer also gives a volume their health, if that is worse than its own.
func (v *Viewer) addBackupAndTransfer(volume *Volume) {
	if b, ok := get[*object.Backup](v, volume.Namespace, volume.Name); ok {
		volume.Backup = backupOf(b)
		for _, subject := range slices.Backward(health.BackupSubjects(b.Namespace, b.Name)) {
			volume.inherit(v.itemOf(subject))
		}
	}
	name := object.VolumeTaskName(object.TaskMove, volume.Name)
	if task, ok := get[*object.VolumeTask](v, volume.Namespace, name); ok {
		volume.Transfer = &Transfer{
			Type:       task.Spec.Type,
			Node:       task.Spec.Node,
			DoneBytes:  task.Status.DoneBytes,
			TotalBytes: task.Status.TotalBytes,
		}
		volume.inherit(v.itemOf(health.RefOf(task)))
	}
}

func (volume *Volume) inherit(other Item) {
	if other.State.Compare(volume.State) > 0 {
		other.Ref, other.Status = volume.Ref, volume.Status
		volume.Item = other
	}
}

func backupOf(b *object.Backup) *Backup {
	summary := &Backup{Skipped: b.Status.Skipped}
	if last := b.LastGood(); last != nil {
		summary.Last, summary.DumpBytes = last.Time.Time, last.DumpBytes
		summary.Consistency, summary.Bytes = last.Consistency, last.Bytes
	}
	if verified := b.Status.Verify.Snapshot; verified != nil {
		summary.Verified = verified.Time.Time
	}
	return summary
}

// lacksBackups reports whether the user can see that the cluster has data, but makes no backups.
func (v *Viewer) lacksBackups() bool {
	for cluster := range list[*object.Cluster](v, "") {
		if cluster.Spec.Backups != nil {
			return false
		}
		for claim := range list[*corev1.PersistentVolumeClaim](v, "") {
			if volumes.HasLastingData(claim) {
				return true
			}
		}
	}
	return false
}
