package declared

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Results returns the controller that looks after JobResults. It keeps enough copies of each on nodes, deletes those
// that are no longer needed, and carries out the delete policies of hooks.
func Results() engine.Controller {
	return engine.Controller{
		Name:    "job-results",
		Workers: workers,
		Triggers: []engine.Trigger{
			engine.Each(engine.Self[*object.JobResult]),
			engine.EachMany(func(r state.Reader, source *object.Source, add func(state.Key)) {
				if source.Run() != "" {
					addResults(r, source.Namespace+"/"+source.Spec.Name, add)
				}
			}),
			engine.OnDelete(func(r state.Reader, kept *object.LastGood, add func(state.Key)) {
				addResults(r, kept.Namespace+"/"+kept.Spec.Name, add)
			}),
			engine.EachMany(func(r state.Reader, job *batchv1.Job, add func(state.Key)) {
				if object.JobFinished(job) {
					addResults(r, state.KeyOf(job).String(), add)
				}
			}),
			engine.EachMany(addUnneeded),
			engine.EachMany(addCopiedTo),
		},
		Reconcile: tendResult,
	}
}

func addResults(r state.Reader, job string, add func(state.Key)) {
	for result := range state.ListBy(r, tables.ResultsByJob, job) {
		add(state.KeyOf(result))
	}
}

// addUnneeded adds the results that were kept only for as long as the previous revision was in force.
func addUnneeded(r state.Reader, _ *object.Cluster, add func(state.Key)) {
	for result := range state.List[*object.JobResult](r, "") {
		if !isCurrent(r, result) {
			add(state.KeyOf(result))
		}
	}
}

// addCopiedTo adds the results that have lost their copy on a node, or could get one there.
func addCopiedTo(r state.Reader, node *corev1.Node, add func(state.Key)) {
	if now, exists := state.Get[*corev1.Node](r, state.KeyOf(node)); !exists || !object.NodeReady(now) {
		for result := range state.ListBy(r, tables.ResultsByNode, node.Name) {
			add(state.KeyOf(result))
		}
		return
	}
	for result := range state.ListBy(r, tables.ResultsByNode, "") {
		if !slices.Contains(result.Spec.Nodes, node.Name) {
			add(state.KeyOf(result))
		}
	}
}

func tendResult(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
	result, ok := state.Get[*object.JobResult](tx, key)
	cluster := tables.Cluster(tx)
	if !ok || cluster == nil || cluster.Status.Revision == "" { // before the first revision, nothing is declared
		return 0, nil
	}
	if !isCurrent(tx, result) && !mayReturn(tx, cluster, result) {
		tx.Require(cluster) // A new revision may declare this run.
		tx.Delete(result)
		return 0, nil
	}
	if nodes := podcontrol.Keepers(tx, result); !slices.Equal(nodes, result.Spec.Nodes) {
		moved := result.DeepCopy()
		moved.Spec.Nodes = nodes
		tx.Update(moved)
	}
	job, exists := state.Get[*batchv1.Job](tx, jobOf(result))
	if exists && isCurrent(tx, result) && object.JobFinished(job) && object.HookDeletes(job.Annotations, result) {
		tx.Delete(job)
	}
	return 0, nil
}

func jobOf(result *object.JobResult) state.Key {
	return state.Key{Namespace: result.Namespace, Name: result.Spec.Job}
}

// isCurrent reports whether a result belongs to the run that the repository declares.
func isCurrent(r state.Reader, result *object.JobResult) bool {
	source := tables.JobSource(r, jobOf(result))
	return source != nil && source.Run() == result.Spec.Run
}

// mayReturn reports whether a result must be kept so that taking back a commit repeats no Job. That applies to the runs
// of the fallback revision, and to successful runs of a commit that has just been taken back: the commit that fixes it
// will probably declare them again.
func mayReturn(r state.Reader, cluster *object.Cluster, result *object.JobResult) bool {
	name := object.SourceName(object.KindFor[*batchv1.Job](), result.Spec.Job)
	kept, ok := state.Get[*object.LastGood](r, state.Key{Namespace: result.Namespace, Name: name})
	if ok && kept.Annotations[object.RunAnnotation] == result.Spec.Run {
		return true
	}
	inForce, ok := state.Get[*object.Revision](r, state.Key{Name: cluster.Status.Revision})
	return ok && inForce.Status.Fallback == inForce.Name && result.Succeeded()
}
