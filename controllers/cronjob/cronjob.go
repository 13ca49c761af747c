// Package cronjob creates the Jobs of CronJobs when they are due, and deletes old ones. A Job is created in the same
// transaction that records its scheduled time, so each time gets at most one Job, whichever server is the leader. The
// package never touches Pods. Start at reconcile.
package cronjob

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// workers is more than one because many CronJobs are due at the same moment, and their transactions can share a Raft
// log entry.
const workers = 16

// Controller returns the CronJob controller.
func Controller() engine.Controller { return newController((*cronJobSync).startIfDue) }

// NonSchedulingController returns a CronJob controller that starts only manual runs. Plans use it, so that they do
// not depend on schedules.
func NonSchedulingController() engine.Controller {
	return newController(func(*cronJobSync) (time.Duration, error) { return 0, nil })
}

func newController(start func(*cronJobSync) (again time.Duration, err error)) engine.Controller {
	return engine.Controller{
		Name:    "cronjob",
		Workers: workers,
		Triggers: []engine.Trigger{
			engine.EachIgnoreStatus(engine.Self[*batchv1.CronJob]),
			engine.Each(engine.Owner[*batchv1.Job]("CronJob")),
			engine.Each(cronJobForOrphan),
			engine.OnChange(cronJobsForBuild),
		},
		Reconcile: func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
			return reconcile(tx, key, now, start)
		},
	}
}

// cronJobSync is one reconciliation of a CronJob.
type cronJobSync struct {
	tx   *state.Txn
	now  time.Time
	cron *batchv1.CronJob // a copy; only its status and its records of runs may change
	runs cronspec.CronRuns
}

func reconcile(
	tx *state.Txn, key state.Key, now time.Time, start func(*cronJobSync) (time.Duration, error),
) (time.Duration, error) {
	stored, ok := state.Get[*batchv1.CronJob](tx, key)
	if !ok || stored.DeletionTimestamp != nil {
		return 0, nil
	}
	cron := *stored
	r := &cronJobSync{tx: tx, now: now, cron: &cron, runs: tables.RunsOf(tx, stored)}
	r.recordSuspension()
	r.restoreJobs()
	r.restoreManualJobs()
	r.recordFinishedJobs()
	r.trimHistory(batchv1.JobComplete, cron.Spec.SuccessfulJobsHistoryLimit)
	r.trimHistory(batchv1.JobFailed, cron.Spec.FailedJobsHistoryLimit)
	wait := r.startRequestedRuns()
	again, err := start(r)
	if err != nil {
		return 0, err
	}
	r.saveRuns()
	if !maps.Equal(cron.Annotations, stored.Annotations) {
		tx.Update(&cron)
	} else if tx.Writes() > 0 {
		tx.Require(stored) // Conflict if a commit suspends or changes the CronJob concurrently.
	}
	cron.Status.Active = nil
	for _, job := range r.activeJobs() {
		cron.Status.Active = append(cron.Status.Active, corev1.ObjectReference{
			APIVersion: batchv1.SchemeGroupVersion.String(),
			Kind:       "Job",
			Namespace:  job.Namespace,
			Name:       job.Name,
			UID:        job.UID,
		})
	}
	tx.SetStatus(&cron)
	return cmp.Or(again, wait), nil
}

// jobs returns the CronJob's Jobs, oldest first.
func (r *cronJobSync) jobs() []*batchv1.Job {
	jobs := slices.Collect(state.ListBy(r.tx, tables.JobsByOwner, string(r.cron.UID)))
	slices.SortStableFunc(jobs, func(a, b *batchv1.Job) int { // Ties stay sorted by name.
		return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
	})
	return jobs
}

func (r *cronJobSync) activeJobs() []*batchv1.Job {
	return slices.DeleteFunc(r.jobs(), object.JobFinished)
}

// recordFinishedJobs records the Jobs that have finished since the last reconciliation.
func (r *cronJobSync) recordFinishedJobs() {
	status := &r.cron.Status
	for _, job := range r.jobs() {
		if end := job.Status.CompletionTime; end != nil && !end.Before(status.LastSuccessfulTime) {
			status.LastSuccessfulTime = end
		}
		isJob := func(ref corev1.ObjectReference) bool { return ref.UID == job.UID }
		if !object.JobFinished(job) || !slices.ContainsFunc(status.Active, isJob) {
			continue
		}
		message := "Saw completed job: " + job.Name + ", condition: Complete"
		if failed := object.JobCondition(job, batchv1.JobFailed); failed != nil {
			message = "Saw completed job: " + job.Name + ", condition: Failed: " + failed.Message
		}
		r.events().Normal("SawCompletedJob", message)
	}
}

// trimHistory deletes the oldest Jobs that finished with the given condition, until at most limit remain.
func (r *cronJobSync) trimHistory(outcome batchv1.JobConditionType, limit *int32) {
	finished := slices.DeleteFunc(r.jobs(), func(job *batchv1.Job) bool {
		return object.JobCondition(job, outcome) == nil
	})
	if limit != nil && len(finished) > int(*limit) {
		r.deleteJobs(finished[:len(finished)-int(*limit)])
	}
}

// deleteJobs deletes Jobs. The garbage collector then deletes their Pods.
func (r *cronJobSync) deleteJobs(jobs []*batchv1.Job) {
	for _, job := range jobs {
		r.tx.Delete(job)
		r.events().Normal("SuccessfulDelete", "Deleted job "+job.Name)
	}
}

// createJob creates the Job for a scheduled time, if the concurrency policy allows it.
func (r *cronJobSync) createJob(scheduled time.Time) {
	if r.tryCreateJob(r.newJob(scheduled), scheduled) {
		r.cron.Status.LastScheduleTime = &metav1.Time{Time: scheduled}
	}
}

// tryCreateJob creates a Job that is due at a time. It returns false if the Job has to wait.
func (r *cronJobSync) tryCreateJob(job *batchv1.Job, due time.Time) bool {
	active := r.activeJobs()
	if _, taken := state.Get[*batchv1.Job](r.tx, state.KeyOf(job)); taken {
		r.events().Once().Warning("FailedCreate", "Error creating job: "+job.Name+" already exists")
		return false
	}
	if r.awaitsBuild() {
		r.events().Once().Normal("ImageNotBuilt", "Not starting job for "+formatTime(due)+" until its image is built")
		return false
	}
	if policy := r.cron.Spec.ConcurrencyPolicy; policy == batchv1.ForbidConcurrent && len(active) > 0 {
		const format = "Not starting job for %s because prior execution %s is running and concurrency policy is Forbid"
		r.events().Once().Normal("JobAlreadyActive", fmt.Sprintf(format, formatTime(due), active[0].Name))
		return false
	} else if policy == batchv1.ReplaceConcurrent {
		r.recordReplaced(active, due)
		r.deleteJobs(active)
	}
	podcontrol.InheritEncrypted(r.tx, job)
	r.tx.Create(job)
	r.events().Normal("SuccessfulCreate", "Created job "+job.Name)
	return true
}

func (r *cronJobSync) newJob(scheduled time.Time) *batchv1.Job {
	template := &r.cron.Spec.JobTemplate
	controller := metav1.NewControllerRef(r.cron, object.KindOf(r.cron).GroupVersionKind)
	job := &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:       r.cron.Namespace,
			Name:            object.CronRunName(r.cron.Name, scheduled),
			Labels:          maps.Clone(template.Labels),
			Annotations:     maps.Clone(template.Annotations),
			OwnerReferences: []metav1.OwnerReference{*controller},
		},
		Spec: *template.Spec.DeepCopy(),
	}
	if zone, err := time.LoadLocation(ptr.Deref(r.cron.Spec.TimeZone, "UTC")); err == nil {
		scheduled = scheduled.In(zone)
	}
	metav1.SetMetaDataAnnotation(&job.ObjectMeta, batchv1.CronJobScheduledTimestampAnnotation, formatTime(scheduled))
	kube.Default(job)
	return job
}

func formatTime(t time.Time) string { return t.Format(time.RFC3339) }

func (r *cronJobSync) events() event.Recorder {
	return event.For(r.tx, r.cron, "cronjob-controller", r.now)
}
