package simulate

import (
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// taskSimulator simulates the work of Ready nodes on VolumeTasks: each step succeeds immediately.
func taskSimulator() engine.Controller {
	return engine.Controller{
		Name:     "simulated tasks",
		Triggers: []engine.Trigger{engine.Each(engine.Self[*object.VolumeTask])},
		Reconcile: func(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
			if task, ok := state.Get[*object.VolumeTask](tx, key); ok && canWorkOn(tx, task) {
				completed := task.DeepCopy()
				completed.Status.Completed = task.Spec.Step
				completed.Status.Error, completed.Status.ErrorSince = "", nil
				tx.SetStatus(completed)
			}
			return 0, nil
		},
	}
}

func canWorkOn(r state.Reader, task *object.VolumeTask) bool {
	spec := &task.Spec
	return (spec.Step == object.StepCopy || spec.Step == object.StepFinish) && !task.Status.NotFound &&
		nodeReady(r, spec.Node) && (spec.SourceNode == "" || nodeReady(r, spec.SourceNode))
}
