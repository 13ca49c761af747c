package nodeapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Limits on the text in a node's report, in characters.
const (
	maxTaskMessage = 1000
	maxSnapshotID  = 64  // a SHA-256
	maxHistory     = 253 // the name of a volume
	maxNote        = 200
)

// maxGeneration leaves room for the generations that follow a reported one.
const maxGeneration = 1 << 62

// reportVolumeTask writes the status of one of the node's tasks. It ignores a report that comes too late.
func (h *Handler) reportVolumeTask(ctx context.Context, id auth.Identity, req nodeproto.VolumeTaskReport) error {
	if err := checkOwnNode(id, req.Node); err != nil {
		return err
	}
	if !canComplete(req.Task.Step, req.Status.Completed) {
		return apierrors.NewBadRequest("the report completes a step that the task has not reached")
	}
	return h.Store.Mutate(ctx, func(tx *state.Txn) {
		task := findTask(tx, req.Task)
		if task == nil || task.Spec.Node != req.Node || !isCurrent(task, &req) {
			return
		}
		reported := *task
		status := req.Status
		status.Error = conceal.Message(tx, status.Error, subjectsOfTask(tx, task)...)
		reported.Status = cleanStatus(status, h.secretsOfTask(tx, task), time.Now())
		dropNewerFields(&reported.Status, tables.Level(tx))
		if reported.Status.Error != "" { // the node's clock may be wrong
			reported.Status.ErrorSince = cmp.Or(task.Status.ErrorSince, reported.Status.ErrorSince)
		}
		tx.Require(task)
		tx.SetStatus(&reported)
		if task.Spec.Type != object.TaskMove && task.Spec.Type != object.TaskClone {
			volumes.RecordSnapshots(tx, &reported, time.Now())
		}
	})
}

// canComplete reports whether a node can have completed a step while its task is in another.
func canComplete(current, completed object.TaskStep) bool {
	return completed == "" || completed == object.StepCopy ||
		completed == object.StepStop && (current == object.StepStop || current == object.StepFinish) ||
		completed == object.StepFinish && current == object.StepFinish
}

// isCurrent reports whether a report is about a task's current step, and does not undo the result of that step.
func isCurrent(task *object.VolumeTask, report *nodeproto.VolumeTaskReport) bool {
	isBetween := func(step object.TaskStep) bool { return step == object.StepWait || step == object.StepStop }
	switch step := task.Spec.Step; {
	case task.NeedsNode():
		return report.Task.Step == step && (task.Status.Completed != step || report.Status.Completed == step)
	default: // a Move keeps copying
		return task.Spec.Type.IsTransfer() && isBetween(step) && isBetween(report.Task.Step) &&
			report.Status.Completed == object.StepCopy
	}
}

// secretsOfTask returns the values that the output of restic or of a hook may contain.
func (h *Handler) secretsOfTask(view state.Reader, task *object.VolumeTask) (values [][]byte) {
	values = h.secretsOfRepository(view, volumes.RepositoryOfTask(task))
	if task.Spec.Type == object.TaskBackup {
		for _, pod := range volumes.PodsUsing(view, volumes.ClaimOfTask(task)) {
			ofPod, _ := tables.SecretsOf(view, pod)
			values = append(values, ofPod...)
		}
	}
	return values
}

func (h *Handler) secretsOfRepository(view state.Reader, claim state.Key) [][]byte {
	repository, err := h.repositoryOf(view, claim)
	if err != nil {
		return nil
	}
	return slices.AppendSeq([][]byte{[]byte(repository.Password)}, maps.Values(repository.Credentials))
}

// subjectsOfTask returns the objects whose fields a task's error may repeat: the claim, its volume and its Pods.
func subjectsOfTask(view state.Reader, task *object.VolumeTask) (subjects []object.Object) {
	key := volumes.ClaimOfTask(task)
	for _, pod := range volumes.PodsUsing(view, key) {
		subjects = append(subjects, pod)
	}
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](view, key)
	if !ok {
		return subjects
	}
	volume, ok := state.Get[*corev1.PersistentVolume](view, state.Key{Name: claim.Spec.VolumeName})
	if ok {
		subjects = append(subjects, volume)
	}
	return append(subjects, claim)
}

// cleanStatus returns a reported status that is bounded in size, printable, and free of secret values.
func cleanStatus(s object.VolumeTaskStatus, secrets [][]byte, now time.Time) object.VolumeTaskStatus {
	failed := s.Error != ""
	s.Error = cleanText(redact.Values(s.Error, secrets...), maxTaskMessage)
	s.ErrorSince = nil
	if failed {
		s.Error = cmp.Or(s.Error, "the node gave no reason")
		s.ErrorSince = new(metav1.NewTime(now.Truncate(time.Second)))
	}
	s.Skipped = cleanText(redact.Values(s.Skipped, secrets...), maxTaskMessage)
	s.DoneBytes, s.TotalBytes = max(s.DoneBytes, 0), max(s.TotalBytes, 0)
	s.Consistency = cleanConsistency(s.Consistency)
	if s.DataLosses != "" {
		s.DataLosses = lineage.LossesRecord.Encode(lineage.ParseLosses(s.DataLosses))
	}
	if s.Snapshot != nil {
		s.Snapshot = new(cleanSnapshot(*s.Snapshot))
	}
	reported := s.Snapshots[:min(len(s.Snapshots), object.MaxListedSnapshots)]
	s.Snapshots = nil
	for _, snapshot := range reported {
		s.Snapshots = append(s.Snapshots, cleanSnapshot(snapshot))
	}
	return s
}

func cleanSnapshot(s object.BackupSnapshot) object.BackupSnapshot {
	s.WAL.Store = cleanText(s.WAL.Store, maxSnapshotID)
	if s.WALUntil != nil {
		s.WALUntil = new(s.WALUntil.Rfc3339Copy())
	}
	return object.BackupSnapshot{
		ID:          cleanText(s.ID, maxSnapshotID),
		Time:        metav1.NewTime(s.Time.Truncate(time.Second)),
		Bytes:       max(s.Bytes, 0),
		Consistency: cleanConsistency(s.Consistency),
		Dump:        cleanText(s.Dump, maxSnapshotID),
		History:     cleanText(s.History, maxHistory),
		Generation:  min(max(s.Generation, 0), maxGeneration),
		DiskBytes:   max(s.DiskBytes, 0),
		DumpBytes:   max(s.DumpBytes, 0),
		LiveReason:  cleanText(s.LiveReason, maxNote),
		Warning:     cleanText(s.Warning, maxNote),
		WAL:         s.WAL,
		WALUntil:    s.WALUntil,
	}
}

// dropNewerFields clears the fields of a cleaned status that need a higher storage format level.
func dropNewerFields(status *object.VolumeTaskStatus, level int) {
	drop := func(s *object.BackupSnapshot) {
		if level < object.WALLevel {
			s.WAL, s.WALUntil = object.WALPosition{}, nil
		}
		if level < object.RecoveryLevel {
			s.Generation = 0
			s.LiveReason, s.Warning = "", ""
			s.DiskBytes, s.DumpBytes = 0, 0
		}
	}
	if level < object.RecoveryLevel {
		status.DataLosses = ""
	}
	if status.Snapshot != nil {
		drop(status.Snapshot)
	}
	for i := range status.Snapshots {
		drop(&status.Snapshots[i])
	}
}

func cleanConsistency(c object.Consistency) object.Consistency {
	switch c {
	case object.ConsistencyStopped, object.ConsistencyHooks, object.ConsistencyPointInTime, object.ConsistencyLive:
		return c
	}
	return ""
}

func cleanText(text string, limit int) string {
	return fmt.Sprintf("%.*s", limit, display.OneLine(text))
}
