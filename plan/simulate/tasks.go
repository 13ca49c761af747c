package simulate

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// taskSimulator simulates the work of Ready nodes on VolumeTasks: each step succeeds immediately. It passes every
// version of every task to observe, because a task may be gone before its turn comes.
func taskSimulator(observe func(*object.VolumeTask)) engine.Controller {
	return engine.Controller{
		Name: "simulated tasks",
		Triggers: []engine.Trigger{engine.Each(func(task *object.VolumeTask) (state.Key, bool) {
			observe(task)
			return state.KeyOf(task), true
		})},
		Reconcile: func(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
			if task, ok := state.Get[*object.VolumeTask](tx, key); ok && canWorkOn(tx, task) {
				completed := task.DeepCopy()
				completed.Status.Completed = task.Spec.Step
				completed.Status.Error, completed.Status.ErrorSince = "", nil
				if fallsBackToSource(tx, task) {
					completed.Status = object.VolumeTaskStatus{NotFound: true, Error: "there is no backup"}
				}
				tx.SetStatus(completed)
			}
			return 0, nil
		},
	}
}

func (f *fork) recordTransfer(task *object.VolumeTask) {
	if !task.Spec.Type.IsTransfer() {
		return
	}
	if i := slices.IndexFunc(f.transfers, func(t *object.VolumeTask) bool { return t.UID == task.UID }); i >= 0 {
		f.transfers[i] = task
	} else {
		f.transfers = append(f.transfers, task)
	}
}

// fallsBackToSource reports whether a task looks for a backup that is not known to exist, before its claim's dataSource
// is used.
func fallsBackToSource(r state.Reader, task *object.VolumeTask) bool {
	key := volumes.ClaimOfTask(task)
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
	return ok && claim.Spec.VolumeName == "" && task.Spec.Commit == "" && volumes.IsOwnRestore(task) &&
		!task.Spec.Restore.AllowEmpty && len(volumes.ListedBackups(r, key)) == 0
}

func canWorkOn(r state.Reader, task *object.VolumeTask) bool {
	spec := &task.Spec
	return task.NeedsNode() && !task.Status.NotFound &&
		nodeReady(r, spec.Node) && (spec.SourceNode == "" || nodeReady(r, spec.SourceNode))
}
