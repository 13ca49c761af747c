package backup

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// update asks for a backup as a commit does. The workloads require it.
func (w *world) update(workloads ...string) {
	request := func(tx *state.Txn) { volumes.RequestUpdateBackup(tx, data, "r1", w.now, workloads...) }
	statetest.Update(w.t, w.store, request)
}

func (w *world) isRolloutWaiting() bool {
	status := w.status()
	return status.AwaitedUpdateBackup() != nil
}

func (w *world) setFeatures(features ...string) {
	edit(w, n1, func(n *corev1.Node) { n.Status.DeclaredFeatures = features })
}

func TestP13NewImageWaitsForANodeWithoutRestic(t *testing.T) {
	w := newWorld(t)
	w.backUp()
	w.setFeatures(object.FeatureVolumeTasks)
	w.after(clockCheckInterval, "")
	w.update("db")
	w.after(0, "")
	w.after(time.Hour, "")
	if !w.isRolloutWaiting() {
		t.Fatalf("the rollout goes on: %+v", w.status())
	}
	w.setFeatures(object.FeatureVolumeTasks, object.FeatureRestic)
	w.after(clockCheckInterval, object.TaskBackup)
	w.backUp()
	if w.isRolloutWaiting() || w.status().BeforeUpdates[0].Snapshot == "" {
		t.Errorf("the backup does not count: %+v", w.status())
	}
}

func TestP13MigrationOnANodeWithoutResticMissesItsBackup(t *testing.T) {
	w := newWorld(t)
	w.setFeatures(object.FeatureVolumeTasks)
	w.after(0, "")
	w.update()
	w.after(0, "")
	if updates := w.status().BeforeUpdates; w.isRolloutWaiting() || len(updates) != 1 {
		t.Fatalf("the backups before updates are %+v", updates)
	}
	w.expect("the reason", w.status().BeforeUpdates[0].Missed, "restic is not installed")
}

func TestNewImageDoesNotWaitForAnEmptyVolume(t *testing.T) {
	w := newWorld(t)
	w.update("db")
	w.after(0, object.TaskBackup)
	w.report(object.StepDone, object.VolumeTaskStatus{Completed: object.StepCopy, Skipped: "the volume is empty"})
	w.after(0, "")
	if updates := w.status().BeforeUpdates; len(updates) > 0 {
		t.Errorf("the backups before updates are %+v", updates)
	}
}

func TestP17OlderServersKnowNoRequiredBackup(t *testing.T) {
	w := newWorld(t)
	edit(w, home, func(c *object.Cluster) { c.Status.Level = object.ProtectionLevel - 1 })
	w.backUp()
	w.update("db")
	w.after(0, object.TaskBackup)
	w.after(object.UpdateBackupTimeout, object.TaskBackup)
	if update := w.status().BeforeUpdates[0]; !update.TimedOut || update.Missed != "" || update.Workloads != nil {
		t.Errorf("the backup before the update is %+v", update)
	}
}

func TestP13NewImageWaitsWhileItsClaimGetsAnotherVolume(t *testing.T) {
	w := newWorld(t)
	w.backUp()
	statetest.Update(t, w.store, func(tx *state.Txn) {
		volumes.StartTask(tx, data.Namespace, object.VolumeTaskSpec{Type: object.TaskMove, Claim: data.Name}, w.now)
	})
	w.update("db")
	edit(w, data, func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeName = "" })
	w.after(0, "")
	if !w.isRolloutWaiting() {
		t.Fatalf("the rollout goes on: %+v", w.status())
	}
	statetest.Update(t, w.store, func(tx *state.Txn) { tx.Delete(tables.Transfer(tx, data)) })
	edit(w, data, func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeName = data.Name })
	w.backUp()
	if w.status().BeforeUpdates[0].Snapshot == "" {
		t.Errorf("the backup does not count: %+v", w.status())
	}
}
