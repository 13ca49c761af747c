package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// BackupProgress is the state of a requested backup. Exactly one of Activity, Backup and Failure is set.
type BackupProgress struct {
	Request  int64                  `json:"request,omitempty"` // see object.BackupRequests
	Activity string                 `json:"activity,omitempty"`
	Backup   *object.BackupSnapshot `json:"backup,omitempty"`
	Failure  string                 `json:"failure,omitempty"`
}

// RequestBackup asks for a backup outside the schedule. It also confirms backups that have vanished or shrunk.
func RequestBackup(tx *state.Txn, key state.Key) BackupProgress {
	if why := whyNoRequest(tx, key); why != "" {
		return BackupProgress{Failure: why}
	}
	var request int64
	updateBackup(tx, key, func(s *object.BackupStatus) {
		s.Requests.Made++
		request = s.Requests.Made
		s.Snapshots = WithoutVanished(s)
		s.Vanished, s.Shrunk = nil, nil
	})
	return ProgressOfBackup(tx, key, request)
}

const (
	// keptUpdateBackups is how many backups before updates are kept: enough for a bad commit and a few tries to fix it.
	keptUpdateBackups = 5
	// maxUpdateBackups is how many a claim remembers, to tell them from other backups until they are pruned.
	maxUpdateBackups = 20
)

// KeptUpdateBackups returns the newest backups before updates. Pruning may have deleted the others.
func KeptUpdateBackups(s *object.BackupStatus) []object.UpdateBackup {
	return s.BeforeUpdates[:min(len(s.BeforeUpdates), keptUpdateBackups)]
}

// PinnedBackups returns the IDs of the backups that pruning must keep because of updates: the newest ones before an
// update, and those that they would push out of keep.Last. Otherwise three pushes would delete a requested backup.
func PinnedBackups(s *object.BackupStatus, keep object.BackupRetention, now time.Time) []string {
	if len(s.BeforeUpdates) == 0 {
		return nil
	}
	var others []string
	for _, backup := range s.Snapshots {
		isSame := func(b object.UpdateBackup) bool { return b.Snapshot == backup.ID }
		if len(others) < int(keep.Last) && !slices.ContainsFunc(s.BeforeUpdates, isSame) {
			others = append(others, backup.ID)
		}
	}
	kept := object.BackupStatus{BeforeUpdates: KeptUpdateBackups(s)}
	return append(kept.PinnedUpdateBackups(now), others...)
}

// RequestUpdateBackup asks for a backup of a claim before a revision changes the image of its workload. It does nothing
// if the claim gets no backups, or none can start.
func RequestUpdateBackup(tx *state.Txn, key state.Key, revision string, now time.Time) {
	if tables.Level(tx) < object.SafeguardsLevel || whyNoRequest(tx, key) != "" {
		return
	}
	updateBackup(tx, key, func(s *object.BackupStatus) {
		if awaited := s.AwaitedUpdateBackup(); awaited != nil {
			awaited.Revision = revision // nothing has been replaced since the request
			return
		}
		s.Requests.Made++
		request := object.UpdateBackup{Revision: revision, Request: s.Requests.Made}
		request.Time = metav1.NewTime(now.Truncate(time.Second))
		s.BeforeUpdates = slices.Insert(s.BeforeUpdates[:min(len(s.BeforeUpdates), maxUpdateBackups-1)], 0, request)
	})
}

// whyNoRequest says why a backup cannot start, or returns "".
func whyNoRequest(r state.Reader, key state.Key) string {
	backup, exists := state.Get[*object.Backup](r, key)
	switch {
	case tables.Backups(r) == nil:
		return "mainstay.yaml has no spec.backups"
	case tables.Level(r) < object.RecoveryLevel:
		return "not all servers support this command yet: upgrade the older ones"
	case !exists:
		return "there is no such claim: `mainstay get backups -A` lists them"
	}
	runs := &backup.Status.Backup
	if runs.Next == nil {
		return cmp.Or(runs.Error, backup.Status.Skipped)
	}
	if runs.Failures == 0 {
		return runs.Error
	}
	return ""
}

// ProgressOfBackup returns how far the backup for a request has come.
func ProgressOfBackup(r state.Reader, key state.Key, request int64) BackupProgress {
	progress := BackupProgress{Request: request, Failure: whyNoRequest(r, key)}
	if progress.Failure != "" {
		return progress
	}
	backup, _ := state.Get[*object.Backup](r, key)
	status, task := &backup.Status, tables.BackupTask(r, key)
	switch failure := cmp.Or(status.Backup.Error, status.Skipped); {
	case status.Requests.Finished < request:
		progress.Activity = backupActivity(status, task, request)
	case failure != "":
		progress.Failure = failure
	case status.Backup.Snapshot == nil:
		progress.Failure = "its volume or its repository has changed meanwhile: try again"
	default:
		progress.Backup = status.Backup.Snapshot
	}
	return progress
}

// backupActivity describes an unfinished request. task may be nil.
func backupActivity(status *object.BackupStatus, task *object.VolumeTask, request int64) string {
	const step = 10 // percent; without a terminal, each change is a line
	isWaiting := status.Requests.Started < request
	switch {
	case isWaiting && task != nil:
		return fmt.Sprintf("waiting for an earlier task (%s)", task.Spec.Type)
	case isWaiting:
		return "waiting to start"
	case task == nil:
		return "copying"
	case task.Spec.Waiting != "":
		return "waiting: " + task.Spec.Waiting
	case task.Status.TotalBytes == 0:
		return "copying on node " + task.Spec.Node
	}
	total := FormatBytes(task.Status.TotalBytes)
	return fmt.Sprintf("copying on node %s: %d%% of %s", task.Spec.Node, task.Percent()/step*step, total)
}
