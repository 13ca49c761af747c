// Package oneoff relates a Job, such as a migration, to the data of the services that it depends on. That data is
// backed up before the Job runs, and a restore of it makes a one-off Compose service run again. Start at Claims.
package oneoff

import (
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Dependency is a long-running workload that a Job depends on.
type Dependency struct {
	object.Dependency
	Workload object.Object
}

// Dependencies returns what a Job depends on, also through other workloads, such as a database behind a pooler.
func Dependencies(r state.Reader, job *batchv1.Job) (all []Dependency) {
	queue, seen := object.OrderOf(job).Dependencies(), map[object.Subject]bool{}
	for i := 0; i < len(queue); i++ {
		subject := object.Subject{Kind: queue[i].Kind, Namespace: job.Namespace, Name: queue[i].Name}
		kind, isKnown := object.ByName(subject.Kind)
		if !isKnown || kind.Workload == nil || seen[subject] {
			continue
		}
		seen[subject] = true
		workload, exists := state.GetKind(r, kind, state.Key{Namespace: job.Namespace, Name: subject.Name})
		if !exists {
			continue
		}
		queue = append(queue, object.OrderOf(workload).Dependencies()...)
		if subject.IsLongRunning() {
			all = append(all, Dependency{queue[i], workload})
		}
	}
	return all
}

// Claims returns the claims whose data a workload can change: its own, and for a Job those of its dependencies.
func Claims(r state.Reader, workload object.Object) []state.Key {
	claims := volumes.WrittenClaims(r, workload)
	job, isJob := workload.(*batchv1.Job)
	if !isJob {
		return claims
	}
	for _, d := range Dependencies(r, job) {
		for _, claim := range volumes.WrittenClaims(r, d.Workload) {
			claims = lists.AppendNew(claims, claim)
		}
	}
	return claims
}

// FollowsRestores reports whether a Job runs again after a restore. An older leader would not make it wait for the
// restored service.
func FollowsRestores(r state.Reader, job *batchv1.Job) bool {
	isService := tables.ProjectName(job) != "" && metav1.GetControllerOfNoCopy(job) == nil
	return isService && tables.Level(r) >= object.OverlapLevel
}

// Dependents returns the one-off Compose services that run again after a claim has been restored.
func Dependents(r state.Reader, claim state.Key) (jobs []*batchv1.Job) {
	for job := range state.List[*batchv1.Job](r, claim.Namespace) {
		if FollowsRestores(r, job) && tables.IsDeclared(r, job) && slices.Contains(Claims(r, job), claim) {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

// RunAgain makes the Dependents of a claim that has just been restored run again. What they have set up, such as a
// schema, may be missing from its data. It also forgets the runs of other commits, to which a rollback may return.
func RunAgain(tx *state.Txn, claim state.Key) {
	for _, job := range Dependents(tx, claim) {
		key := state.KeyOf(job).String()
		for _, result := range slices.Collect(state.ListBy(tx, tables.ResultsByJob, key)) {
			tx.Delete(result)
		}
		for _, pod := range slices.Collect(state.ListBy(tx, tables.OrphanJobPods, key)) {
			if podstatus.PodFinished(pod) { // A Job would adopt it as its own run.
				tx.Delete(pod)
			}
		}
		if job.Status.StartTime != nil || object.JobFinished(job) {
			tx.Delete(job)
			tx.Create(successorOf(job))
		}
	}
}

// successorOf returns a Job that does the same work. The declaration alone lacks the count of configuration changes.
func successorOf(job *batchv1.Job) *batchv1.Job {
	next := &batchv1.Job{Spec: *job.Spec.DeepCopy()}
	next.Namespace, next.Name = job.Namespace, job.Name
	next.Labels, next.Annotations = maps.Clone(job.Labels), maps.Clone(job.Annotations)
	for key := range object.GeneratedJobLabels(job) {
		delete(next.Spec.Template.Labels, key)
		next.Spec.Selector = nil
	}
	return next
}
