package plan

import (
	"maps"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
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
	change.awaitsRun = isActive(change.Before)
	name := object.JobResultName(change.Key.Name, change.Source.Run())
	_, ran := state.Get[*object.JobResult](c.reader, state.Key{Namespace: change.Key.Namespace, Name: name})
	isReused := ran && (c.isRollback || !endsFallback(c.reader, change.Key.Namespace))
	if isReused || c.willSkip(change.Key) {
		change.Action = Update // the new Job finishes without a Pod
	}
	change.Before, change.After = c.previousJob(change), job
	return true
}

// endsFallback reports whether a namespace's next fallback is its active revision, in place of an earlier one.
func endsFallback(r state.Reader, namespace string) bool {
	active := tables.RevisionIn(r, namespace)
	return active.Status.Phase == object.RevisionConverged && !active.IsRestored()
}

// forgetEarlierRuns deletes the JobResults that were kept for a rollback, in the namespaces that the plan edits. So a
// revert runs its Jobs again, also while the active revision is observed.
func (p *Plan) forgetEarlierRuns(tx *state.Txn) {
	isEdited := map[string]bool{}
	for edit := range p.Edits() {
		isEdited[edit.Namespace] = true
	}
	for _, result := range slices.Collect(state.List[*object.JobResult](tx, "")) {
		if isEdited[result.Namespace] && !tables.IsCurrentResult(tx, result) && endsFallback(tx, result.Namespace) {
			tx.Delete(result)
		}
	}
}

// rerunJob makes a Job run again, because its configuration or the volume of a dependency changes. It counts the change
// in the Job's template, which gives the run another hash.
func (c *planner) rerunJob(d *Desired, change *Change) {
	if change.isNewRun || change.OldSource == nil {
		return
	}
	change.Action, change.isNewRun = Replace, true
	change.awaitsRun = isActive(change.Before)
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

// isActive reports whether a Job, which may be nil, has unfinished Pods.
func isActive(live object.Object) bool {
	job, ok := live.(*batchv1.Job)
	return ok && job.Status.Active > 0
}

// findStoppedRuns finds the Pods that the StopJob trailers end. Those of the declared run stay, so that reading a
// commit again after a rebuild does no harm.
func (p *Plan) findStoppedRuns(r state.Reader) {
	p.stopped = map[string][]*corev1.Pod{}
	for _, name := range p.intent.Stops {
		var key state.Key
		key.Namespace, key.Name, _ = strings.Cut(name, "/")
		source := tables.JobSource(r, key)
		for i := range p.Changes {
			switch c := &p.Changes[i]; {
			case c.Key != key:
			case c.isNewRun:
				source, c.awaitsRun = c.Source, false
			case c.Action == Delete && c.Kind.Kind == "Job":
				source = nil
			}
		}
		for pod := range state.ListBy(r, tables.UnfinishedJobPods, name) {
			isRemoved := source == nil && tables.IsOfDeclaredJob(pod)
			isReplaced := source != nil && pod.Labels[object.JobHashLabel] != source.Run()
			if isRemoved || isReplaced {
				p.stopped[name] = append(p.stopped[name], pod)
			}
		}
	}
}

func (p *Plan) stopRuns(tx *state.Txn, now time.Time) {
	for _, name := range slices.Sorted(maps.Keys(p.stopped)) {
		for _, pod := range p.stopped[name] {
			deleteObject(tx, pod, now)
		}
	}
}

// replaceJob deletes a Job, if it still exists, and creates its successor. The running Pods of the old Job finish, and
// the successor waits for them; see podcontrol.MustFinish.
func replaceJob(tx *state.Txn, successor object.Object) {
	if old, exists := state.Get[*batchv1.Job](tx, state.KeyOf(successor)); exists {
		tx.Delete(old)
	}
	tx.Create(object.ShallowCopy(successor))
}
