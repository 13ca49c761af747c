package backup

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func (w *world) bindNow() {
	edit(w, state.Key{Name: data.Name}, func(v *corev1.PersistentVolume) {
		v.Status.LastPhaseTransitionTime = &metav1.Time{Time: w.now}
	})
}

func (w *world) expectStop(want bool) {
	w.t.Helper()
	w.after(0, object.TaskBackup)
	w.expect("stopPods", fmt.Sprint(tables.BackupTask(w.store.View(), data).Spec.StopPods), fmt.Sprint(want))
}

// request asks for a backup, and returns a function that follows it.
func (w *world) request() func() volumes.BackupProgress {
	var first volumes.BackupProgress
	statetest.Update(w.t, w.store, func(tx *state.Txn) { first = volumes.RequestBackup(tx, data) })
	return func() volumes.BackupProgress { return volumes.ProgressOfBackup(w.store.View(), data, first.Request) }
}

// list records the backups that the target has.
func (w *world) list(backups ...object.BackupSnapshot) {
	view := w.store.View()
	edit(w, data, func(b *object.Backup) { volumes.SetSnapshots(view, data, &b.Status, backups, w.now) })
}

func TestFirstBackupNeedsNoReadyPod(t *testing.T) {
	for dump, delay := range map[string]time.Duration{"": podDelay, "pg_dumpall": commandDelay} {
		w := newWorld(t)
		w.annotate(object.BackupDumpAnnotation, dump)
		w.addPod(data.Name)
		w.bindNow()
		w.after(delay-time.Second, "")
		w.after(clockCheckInterval, object.TaskBackup)
	}
}

func TestRevertedRenameIsBackedUpImmediately(t *testing.T) {
	w := newWorld(t)
	w.backUp()
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](w.store.View(), data)
	statetest.Update(t, w.store, func(tx *state.Txn) { tx.Delete(claim) })
	w.after(time.Hour, "")
	claim = claim.DeepCopy()
	claim.CreationTimestamp.Time = w.now
	statetest.Put(t, w.store, claim)
	w.after(podDelay, object.TaskBackup)
	w.backUp()
}

func TestOlderServersGetNoNewFields(t *testing.T) {
	w := newWorld(t)
	edit(w, home, func(c *object.Cluster) { c.Status.Level = object.BackupsLevel })
	w.annotate(object.BackupStopAnnotation, "true")
	w.addPod(data.Name)
	w.after(0, "")
	w.expect("the failure", w.request()().Failure, "upgrade the older ones")
	w.annotate(object.BackupStopAnnotation, "false")
	w.after(0, object.TaskBackup)
	if s := w.status(); s.Restorable != nil || s.Backup.Unscheduled || s.Requests.Made > 0 {
		t.Errorf("status %+v", s)
	}
}

func TestRequestIsServedByABackupThatStartsLater(t *testing.T) {
	w := newWorld(t)
	w.after(0, object.TaskBackup)
	progress := w.request()
	w.expect("the activity", progress().Activity, "an earlier task")
	w.report(object.StepDone, copied)
	w.after(0, object.TaskBackup)
	w.expect("the activity", progress().Activity, "copying on node n1")
	w.report(object.StepCopy, object.VolumeTaskStatus{Error: "disk full"})
	w.after(0, object.TaskPrune)
	w.expect("the failure", progress().Failure, "disk full")

	w.report(object.StepDone, copied)
	progress = w.request()
	w.backUp()
	w.expect("the backup", progress().Backup.ID, "abc")
}

func TestRequestThatCannotStartFails(t *testing.T) {
	w := newWorld(t)
	w.expect("the failure", w.request()().Failure, "no such claim")
	w.backUp()
	progress := w.request()
	edit(w, n1, func(n *corev1.Node) { n.Status.DeclaredFeatures = nil })
	w.after(0, "")
	w.expect("the failure", progress().Failure, "upgrade it")
	w.annotate(object.BackupAnnotation, "false")
	w.after(0, "")
	w.expect("the failure", w.request()().Failure, "has the annotation")
}

func TestP13RejectedBackupIsNotTheLastOne(t *testing.T) {
	w := newWorld(t)
	w.backUp()
	w.list(object.BackupSnapshot{ID: "bad", History: data.Name}, object.BackupSnapshot{ID: "good", History: data.Name})
	w.annotate(object.BackupStopAnnotation, "true")
	w.addPod(data.Name)
	edit(w, state.Key{Name: data.Name}, func(v *corev1.PersistentVolume) {
		v.Annotations = map[string]string{object.HistoryAnnotation: "new", object.RestoredBackupAnnotation: "good"}
	})
	w.after(0, "") // an older agent would make a Live backup
	w.expect("the last backup", (&object.Backup{Status: w.status()}).LastGood().ID, "good")
	edit(w, n1, func(n *corev1.Node) {
		n.Status.DeclaredFeatures = append(n.Status.DeclaredFeatures, provision.FeatureBackupStop)
	})
	w.expectStop(false)
}

func TestVanishedBackupIsReplacedImmediately(t *testing.T) {
	w := newWorld(t)
	w.backUp()
	w.list(object.BackupSnapshot{ID: "abc", History: data.Name})
	w.list()
	w.after(0, object.TaskBackup)
	w.expect("the last backup", w.status().Restorable.ID, "")
}

func TestP13NothingIsPrunedDuringARestore(t *testing.T) {
	w := newWorld(t)
	restore := &object.VolumeTask{ObjectMeta: metav1.ObjectMeta{Namespace: "staging", Name: "transfer.copy"}}
	restore.Spec = object.VolumeTaskSpec{Type: object.TaskRestore, Claim: "copy", Step: object.StepCopy}
	restore.Spec.Restore = &object.RestoreSource{Namespace: data.Namespace, Claim: data.Name}
	statetest.Put(t, w.store, restore)
	w.after(0, object.TaskBackup)
	w.report(object.StepDone, copied)
	w.after(0, "")
	restore, _ = state.Get[*object.VolumeTask](w.store.View(), state.KeyOf(restore))
	statetest.Update(t, w.store, func(tx *state.Txn) { tx.Delete(restore) })
	w.after(clockCheckInterval, object.TaskPrune)
}

func TestPruningIsSkippedOrTurnedOff(t *testing.T) {
	w := newWorld(t)
	w.after(0, object.TaskBackup)
	w.report(object.StepDone, copied)
	w.after(0, object.TaskPrune)
	w.report(object.StepDone, object.VolumeTaskStatus{Completed: object.StepCopy, Skipped: "refused"})
	w.after(time.Hour, "")
	w.expect("skipped", w.status().Prune.Skipped, "refused")

	edit(w, data, func(b *object.Backup) { b.Status.Prune.Error = "denied" })
	edit(w, home, func(c *object.Cluster) { c.Spec.Backups.Prune = new(false) })
	w.after(day, object.TaskBackup)
	w.report(object.StepDone, copied)
	w.after(0, "")
	w.expect("the error", w.status().Prune.Error, "")
}

func TestP13ShrunkBackupHoldsPruningUntilItEnds(t *testing.T) {
	full := object.BackupSnapshot{ID: "full", Bytes: 1 << 30, DumpBytes: 1 << 20}
	noFiles := object.BackupSnapshot{Bytes: 9, DumpBytes: full.DumpBytes}
	noDump := object.BackupSnapshot{Bytes: full.Bytes, DumpBytes: 20}
	for _, small := range []object.BackupSnapshot{noFiles, noDump} {
		w := newWorld(t)
		backUp := func(result object.BackupSnapshot, next object.TaskType) {
			t.Helper()
			w.after(day, object.TaskBackup)
			w.report(object.StepDone, object.VolumeTaskStatus{Completed: object.StepCopy, Snapshot: &result})
			w.after(0, next)
		}
		backUp(full, object.TaskPrune)
		w.report(object.StepDone, copied)
		backUp(small, "")
		backUp(small, "")
		w.expect("the backup before", w.status().Shrunk.Before.ID, "full")
		if small == noDump {
			backUp(full, object.TaskPrune)
		} else {
			w.request()
			backUp(small, object.TaskPrune)
		}
	}
}
