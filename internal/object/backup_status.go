package object

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// BackupRequests numbers the calls of `mainstay backup now`. A backup serves all that were made before it started.
// +k8s:deepcopy-gen=false
type BackupRequests struct {
	Made     int64 `json:"made,omitempty"`
	Started  int64 `json:"started,omitempty"`  // Made, when the last backup started
	Finished int64 `json:"finished,omitempty"` // Started, when the last backup succeeded or failed
}

// BackupNoticePeriod is how long backups that have vanished or shrunk are reported, unless a person confirms them.
const BackupNoticePeriod = 7 * 24 * time.Hour

// VanishedBackups are backups that the target no longer has, although the cluster would have kept them.
type VanishedBackups struct {
	IDs     []string    `json:"ids"` // at most MaxListedSnapshots
	Noticed metav1.Time `json:"noticed"`
}

// ShrunkBackup records that a backup, or its dump, was almost empty compared with the one before.
type ShrunkBackup struct {
	Before  BackupSnapshot `json:"before"` // the last one of full size
	Noticed metav1.Time    `json:"noticed"`
}

// IsOfCluster reports whether the Backup describes the cluster's own snapshots, and not those of a claim.
func (b *Backup) IsOfCluster() bool {
	return b.Namespace == ClusterBackupNamespace && b.Name == ClusterBackupName
}
