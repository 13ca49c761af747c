package declared

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// JobResultController returns the controller that maintains JobResults. It keeps enough copies of each result on nodes,
// deletes results that are no longer needed, and applies the delete policies of hooks.
func JobResultController() engine.Controller {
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
			engine.OnDelete(func(r state.Reader, lastGood *object.LastGood, add func(state.Key)) {
				addResults(r, lastGood.Namespace+"/"+lastGood.Spec.Name, add)
			}),
			engine.EachMany(func(r state.Reader, job *batchv1.Job, add func(state.Key)) {
				if object.JobFinished(job) {
					addResults(r, state.KeyOf(job).String(), add)
				}
			}),
			engine.EachMany(addOutdatedResults),
			engine.EachMany(addResultsForNode),
		},
		Reconcile: syncJobResult,
	}
}

func addResults(r state.Reader, job string, add func(state.Key)) {
	engine.AddKeys(state.ListBy(r, tables.ResultsByJob, job), add)
}

// addOutdatedResults adds the results that were kept only for as long as the previous revision was active.
func addOutdatedResults(r state.Reader, _ *object.Cluster, add func(state.Key)) {
	for result := range state.List[*object.JobResult](r, "") {
		if !tables.IsCurrentResult(r, result) {
			add(state.KeyOf(result))
		}
	}
}

// addResultsForNode adds the results that a node change affects. If the node is gone or not Ready, these are the
// results that have a copy on it. Otherwise they are the results that need more copies.
func addResultsForNode(r state.Reader, node *corev1.Node, add func(state.Key)) {
	if current, exists := state.Get[*corev1.Node](r, state.KeyOf(node)); !exists || !object.NodeReady(current) {
		engine.AddKeys(state.ListBy(r, tables.ResultsByNode, node.Name), add)
		return
	}
	for result := range state.ListBy(r, tables.ResultsByNode, "") {
		if !slices.Contains(result.Spec.Nodes, node.Name) {
			add(state.KeyOf(result))
		}
	}
}

func syncJobResult(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
	result, ok := state.Get[*object.JobResult](tx, key)
	cluster := tables.Cluster(tx)
	if !ok || cluster == nil || cluster.Status.Revision == "" { // before the first revision, nothing is declared
		return 0, nil
	}
	if !tables.IsCurrentResult(tx, result) && !neededForRollback(tx, result) {
		tx.Require(cluster) // A new revision may declare this run.
		tx.Delete(result)
		return 0, nil
	}
	if nodes := podcontrol.ResultNodes(tx, result); !slices.Equal(nodes, result.Spec.Nodes) {
		updated := result.DeepCopy()
		updated.Spec.Nodes = nodes
		tx.Update(updated)
	}
	job, exists := state.Get[*batchv1.Job](tx, jobOf(result))
	hasResult := exists && tables.IsCurrentResult(tx, result) && object.JobFinished(job)
	if hasResult && object.HookDeletes(job.Annotations, result) {
		tx.Delete(job)
	}
	return 0, nil
}

func jobOf(result *object.JobResult) state.Key {
	return state.Key{Namespace: result.Namespace, Name: result.Spec.Job}
}

// neededForRollback reports whether a result must be kept so that a rollback does not run a Job again. That applies to
// the runs of the fallback revision. It also applies to the successful runs of a commit that has just been rolled back,
// because the next commit will probably declare the same runs.
func neededForRollback(r state.Reader, result *object.JobResult) bool {
	name := object.SourceName(object.KindFor[*batchv1.Job](), result.Spec.Job)
	lastGood, ok := state.Get[*object.LastGood](r, state.Key{Namespace: result.Namespace, Name: name})
	if ok && lastGood.Annotations[object.RunAnnotation] == result.Spec.Run {
		return true
	}
	return result.Succeeded() && tables.RevisionIn(r, result.Namespace).IsRestored()
}
