package object

import "time"

// RecoveryLevel added details about backups to Backups and VolumeTasks, and
// ClusterStatus.UndeclaredWorkloads.
const RecoveryLevel = 7

// UnmountedLevel added LossUnmounted.
const UnmountedLevel = 10

// DataLossAnnotation of a PersistentVolume lists its DataLosses, as JSON. Nodes store it with the data, and backups
// have it as a tag.
const DataLossAnnotation = "mainstay.dev/data-loss"

// DataLoss describes writes to a claim that its volume may lack, although no commit has asked for that.
// +k8s:deepcopy-gen=false
type DataLoss struct {
	ID    string    `json:"id"`
	Cause LossCause `json:"cause"`
	// From and Until are the time span of the writes. From is zero if it is unknown.
	From  time.Time `json:"from,omitzero"`
	Until time.Time `json:"until"`
	// Backup is the ID of the backup that Cause refers to, if any.
	Backup string `json:"backup,omitempty"`
	// RolledForward means that From is the end of the WAL that was applied to Backup.
	RolledForward bool `json:"rolledForward,omitempty"`
	// Unreachable is when Node was found to be unreachable, if it was.
	Unreachable time.Time `json:"unreachable,omitzero"`
	// History, Volume and Node say where the writes went, as far as that is known. See HistoryOf.
	History string `json:"history,omitempty"`
	Volume  string `json:"volume,omitempty"`
	Node    string `json:"node,omitempty"`
	// Path is where a container had the volume, for LossUnmounted. It needs UnmountedLevel.
	Path string `json:"path,omitempty"`
	// Accepted means that a commit has confirmed the loss.
	Accepted bool `json:"accepted,omitempty"`
}

// LossCause says how a claim came to lack writes.
type LossCause string

// The values of LossCause.
const (
	LossRestored    LossCause = "Restored"    // the claim was restored from a backup
	LossEmpty       LossCause = "Empty"       // it got an empty volume
	LossOtherVolume LossCause = "OtherVolume" // it has used another volume
	LossLaterBackup LossCause = "LaterBackup" // there is a backup of a volume that has replaced this one
	LossUnmounted   LossCause = "Unmounted"   // a new image lacks a VOLUME that the claim has kept
	LossUnknown     LossCause = "Unknown"     // the record of its losses was unreadable
)
