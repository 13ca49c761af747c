// Package cronjob creates the Jobs of CronJobs when they are due, and deletes old ones. A Job is created in the same
// transaction that records its scheduled time, so each time gets at most one Job, whichever server leads. The package
// never touches Pods. Start at reconcile.
package cronjob

import (
	"fmt"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// workers is more than one because many CronJobs are due at the same moment, and their transactions can share an entry
// of the log.
const workers = 16

// Controller returns the CronJob controller.
func Controller() engine.Controller { return controller((*run).startIfDue) }

// Frozen returns a CronJob controller that starts no new runs. Plans use it, so that they do not depend on the time.
func Frozen() engine.Controller {
	return controller(func(*run) (time.Duration, error) { return 0, nil })
}

func controller(start func(*run) (again time.Duration, err error)) engine.Controller {
	return engine.Controller{
		Name:    "cronjob",
		Workers: workers,
		Triggers: []engine.Trigger{
			engine.EachButStatus(engine.Self[*batchv1.CronJob]),
			engine.Each(engine.Owner[*batchv1.Job]("CronJob")),
			engine.Each(ofOrphan),
		},
		Reconcile: func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
			return reconcile(tx, key, now, start)
		},
	}
}

// run is one reconciliation of a CronJob.
type run struct {
	tx   *state.Txn
	now  time.Time
	cron *batchv1.CronJob // a copy; only its status may change
}

func reconcile(
	tx *state.Txn, key state.Key, now time.Time, start func(*run) (time.Duration, error),
) (time.Duration, error) {
	stored, ok := state.Get[*batchv1.CronJob](tx, key)
	if !ok || stored.DeletionTimestamp != nil {
		return 0, nil
	}
	cron := *stored
	r := &run{tx: tx, now: now, cron: &cron}
	r.restore()
	r.recordOutcomes()
	r.trimHistory(batchv1.JobComplete, cron.Spec.SuccessfulJobsHistoryLimit)
	r.trimHistory(batchv1.JobFailed, cron.Spec.FailedJobsHistoryLimit)
	again, err := start(r)
	if err != nil {
		return 0, err
	}
	if tx.Writes() > 0 {
		tx.Require(stored) // A commit may suspend or change the CronJob at this moment.
	}
	cron.Status.Active = nil
	for _, job := range r.active() {
		cron.Status.Active = append(cron.Status.Active, corev1.ObjectReference{
			APIVersion: batchv1.SchemeGroupVersion.String(),
			Kind:       "Job",
			Namespace:  job.Namespace,
			Name:       job.Name,
			UID:        job.UID,
		})
	}
	tx.SetStatus(&cron)
	return again, nil
}

// jobs returns the CronJob's Jobs, oldest first.
func (r *run) jobs() []*batchv1.Job {
	jobs := slices.Collect(state.ListBy(r.tx, tables.JobsByOwner, string(r.cron.UID)))
	slices.SortStableFunc(jobs, func(a, b *batchv1.Job) int { // Equal times stay in the order of the names.
		return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
	})
	return jobs
}

func (r *run) active() []*batchv1.Job { return slices.DeleteFunc(r.jobs(), object.JobFinished) }

// recordOutcomes notes the Jobs that have finished since the last reconciliation.
func (r *run) recordOutcomes() {
	status := &r.cron.Status
	for _, job := range r.jobs() {
		if end := job.Status.CompletionTime; end != nil && !end.Before(status.LastSuccessfulTime) {
			status.LastSuccessfulTime = end
		}
		isJob := func(ref corev1.ObjectReference) bool { return ref.UID == job.UID }
		if !object.JobFinished(job) || !slices.ContainsFunc(status.Active, isJob) {
			continue
		}
		message := "Job " + job.Name + " succeeded"
		if failed := object.JobCondition(job, batchv1.JobFailed); failed != nil {
			message = "Job " + job.Name + " failed: " + failed.Message
		}
		r.emit(corev1.EventTypeNormal, "SawCompletedJob", message)
	}
}

// trimHistory deletes the oldest Jobs that ended with the given condition, until at most limit remain.
func (r *run) trimHistory(outcome batchv1.JobConditionType, limit *int32) {
	ended := slices.DeleteFunc(r.jobs(), func(job *batchv1.Job) bool {
		return object.JobCondition(job, outcome) == nil
	})
	if limit != nil && len(ended) > int(*limit) {
		r.remove(ended[:len(ended)-int(*limit)])
	}
}

// remove deletes Jobs. The garbage collector then deletes their Pods.
func (r *run) remove(jobs []*batchv1.Job) {
	for _, job := range jobs {
		r.tx.Delete(job)
		r.emit(corev1.EventTypeNormal, "SuccessfulDelete", "Deleted job "+job.Name)
	}
}

// start creates the Job for a scheduled time, if the concurrency policy allows it.
func (r *run) start(scheduled time.Time) {
	job := r.newJob(scheduled)
	active := r.active()
	if _, taken := state.Get[*batchv1.Job](r.tx, state.KeyOf(job)); taken {
		r.emitOnce(corev1.EventTypeWarning, "FailedCreate", "Another Job is already named "+job.Name)
		return
	}
	if policy := r.cron.Spec.ConcurrencyPolicy; policy == batchv1.ForbidConcurrent && len(active) > 0 {
		const format = "The run for %s waits: Job %s has not finished, and concurrencyPolicy is Forbid"
		r.emitOnce(corev1.EventTypeNormal, "JobAlreadyActive", fmt.Sprintf(format, stamp(scheduled), active[0].Name))
		return
	} else if policy == batchv1.ReplaceConcurrent {
		r.remove(active)
	}
	r.tx.Create(job)
	r.cron.Status.LastScheduleTime = &metav1.Time{Time: scheduled}
	r.emit(corev1.EventTypeNormal, "SuccessfulCreate", "Created job "+job.Name)
}

func (r *run) newJob(scheduled time.Time) *batchv1.Job {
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
	metav1.SetMetaDataAnnotation(&job.ObjectMeta, batchv1.CronJobScheduledTimestampAnnotation, stamp(scheduled))
	kube.Default(job)
	return job
}

func stamp(t time.Time) string { return t.Format(time.RFC3339) }

func (r *run) emit(kind, reason, message string) {
	event.Emit(r.tx, event.Event{
		About:   r.cron,
		From:    "cronjob-controller",
		Type:    kind,
		Reason:  reason,
		Message: message,
	}, r.now)
}

// emitOnce is like emit for a state that lasts. It writes nothing if the Event exists.
func (r *run) emitOnce(kind, reason, message string) {
	for e := range state.ListBy(r.tx, tables.EventsByObject, string(r.cron.UID)) {
		if e.Message == message {
			return
		}
	}
	r.emit(kind, reason, message)
}
