package plan

import (
	batchv1 "k8s.io/api/batch/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// RunsAgain reports whether the change makes a Job run again.
func (c *ObjectChange) RunsAgain() bool { return c.Action == Replace && c.Kind == "Job" }

// planJob plans the change for a previously declared Job, and reports whether it handled the change. In-place changes
// are left to mergeDeclaration.
func (c *planner) planJob(d *Desired, change *Change) bool {
	if change.OldSource == nil || change.OldSource.Run() == "" {
		return false
	}
	job := d.Object
	if n := configChangesOf(change.Before); n > 0 && change.Source != nil { // see rerunJob
		job = setRun(change, d, n)
	}
	if change.Source == nil || change.Source.Run() == change.OldSource.Run() {
		return change.Before == nil // deleted after it finished; controllers/declared decides whether it is recreated
	}
	change.Action, change.isNewRun = Replace, true
	name := object.JobResultName(change.Key.Name, change.Source.Run())
	_, ran := state.Get[*object.JobResult](c.reader, state.Key{Namespace: change.Key.Namespace, Name: name})
	if ran || c.willSkip(change.Key) {
		change.Action = Update // the new Job finishes without a Pod
	}
	change.Before, change.After = c.previousJob(change), job
	return true
}

// rerunJob makes a Job run again, because its configuration or the volume of a dependency changes. It counts the change
// in the Job's template, which gives the run another hash.
func (c *planner) rerunJob(d *Desired, change *Change) {
	if change.isNewRun || change.OldSource == nil {
		return
	}
	change.Action, change.isNewRun = Replace, true
	change.desired, change.Source = d, sourceOf(d, change.Key)
	change.After = setRun(change, d, configChangesOf(change.Before)+1)
	change.Before = c.previousJob(change)
}

// previousJob returns the previous declaration of a Job, with the counter that the live one has.
func (c *planner) previousJob(change *Change) object.Object {
	previous := c.mergeBase(change)
	if n := configChangesOf(change.Before); n > 0 && previous != nil {
		object.SetConfigChanges(&previous.(*batchv1.Job).Spec.Template, n)
	}
	return previous
}

// setRun returns a declared Job with n changes of its configuration, and records that run in the change's Source.
func setRun(change *Change, d *Desired, n int) *batchv1.Job {
	job := d.Object.(*batchv1.Job).DeepCopy()
	object.SetConfigChanges(&job.Spec.Template, n)
	change.Source.SetJob(object.JobHash(job), object.OrderOf(job))
	return job
}

// configChangesOf returns how often rerunJob has replaced a Job, which may be nil.
func configChangesOf(live object.Object) int {
	if job, ok := live.(*batchv1.Job); ok {
		return object.ConfigChanges(job.Spec.Template.Annotations)
	}
	return 0
}

// replaceJob deletes a Job, if it still exists, and creates its successor. The Job controller starts no Pod of the
// successor while a Pod of the old Job is running.
func replaceJob(tx *state.Txn, successor object.Object) {
	if old, exists := state.Get[*batchv1.Job](tx, state.KeyOf(successor)); exists {
		tx.Delete(old)
	}
	tx.Create(object.ShallowCopy(successor))
}
