package plan

import (
	batchv1 "k8s.io/api/batch/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// RunsAgain reports whether the change makes a Job run again.
func (c *ObjectChange) RunsAgain() bool { return c.Action == Replace && c.Kind == "Job" }

// decideJob handles a Job that was declared before, and reports whether it did. It leaves a change that can be made in
// place to compare.
func (c *computation) decideJob(d *Desired, change *Change) bool {
	if change.OldSource == nil || change.OldSource.Run() == "" {
		return false
	}
	if change.Source == nil || change.Source.Run() == change.OldSource.Run() {
		return change.Before == nil // deleted after it finished; controllers/declared decides whether it comes back
	}
	change.Action, change.newRun = Replace, true
	name := object.JobResultName(change.Key.Name, change.Source.Run())
	if _, ran := state.Get[*object.JobResult](c.r, state.Key{Namespace: change.Key.Namespace, Name: name}); ran {
		change.Action = Update // the new Job gets the status of that run
	}
	change.Before, change.After = c.base(change), d.Object
	return true
}

// replaceJob deletes a Job, if it still exists, and creates its successor. The Job controller starts no Pod of the
// successor while an old one is running.
func replaceJob(tx *state.Txn, successor object.Object) {
	if old, exists := state.Get[*batchv1.Job](tx, state.KeyOf(successor)); exists {
		tx.Delete(old)
	}
	tx.Create(object.Shallow(successor))
}
