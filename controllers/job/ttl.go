package job

import (
	"cmp"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// TTLController returns the controller that deletes Jobs ttlSecondsAfterFinished after they have finished. The garbage
// collector then deletes their Pods.
func TTLController() engine.Controller {
	return engine.Controller{
		Name:    "job-ttl",
		Workers: workers,
		Triggers: []engine.Trigger{
			engine.Each(func(job *batchv1.Job) (state.Key, bool) {
				return state.KeyOf(job), job.Spec.TTLSecondsAfterFinished != nil && object.JobFinished(job)
			}),
			engine.EachMany(func(_ state.Reader, cron *batchv1.CronJob, add func(state.Key)) {
				for _, ref := range cron.Status.Active {
					add(state.Key{Namespace: cron.Namespace, Name: ref.Name})
				}
			}),
		},
		Reconcile: deleteIfExpired,
	}
}

func deleteIfExpired(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	job, ok := state.Get[*batchv1.Job](tx, key)
	if !ok || job.Spec.TTLSecondsAfterFinished == nil || !object.JobFinished(job) || awaitedByCronJob(tx, job) {
		return 0, nil
	}
	finished := cmp.Or(object.JobCondition(job, batchv1.JobComplete), object.JobCondition(job, batchv1.JobFailed))
	ttl := time.Duration(*job.Spec.TTLSecondsAfterFinished) * time.Second
	if remaining := finished.LastTransitionTime.Add(ttl).Sub(now); remaining > 0 {
		return remaining, nil
	}
	tx.Delete(job)
	return 0, nil
}

// awaitedByCronJob reports whether the Job's CronJob has yet to record the outcome.
func awaitedByCronJob(r state.Reader, job *batchv1.Job) bool {
	ref := metav1.GetControllerOfNoCopy(job)
	if ref == nil {
		return false
	}
	owner, _ := tables.Owner(r, job.Namespace, ref)
	cron, ok := owner.(*batchv1.CronJob)
	isJob := func(active corev1.ObjectReference) bool { return active.UID == job.UID }
	return ok && slices.ContainsFunc(cron.Status.Active, isJob)
}
