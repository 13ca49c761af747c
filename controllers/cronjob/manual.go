package cronjob

import (
	"fmt"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// instantiateAnnotation marks a manual run, as `kubectl create job --from` does.
const instantiateAnnotation = "cronjob.kubernetes.io/instantiate"

// startRequestedRuns handles the requests for manual runs, oldest first, even if the CronJob is suspended. A request is
// marked as handled in the transaction that creates its Job. It returns when to check again, or 0 if none is waiting.
func (r *cronJobSync) startRequestedRuns() time.Duration {
	requests := object.PendingRunRequests(r.cron)
	if len(requests) > 0 && r.awaitsAdoption() {
		return adoptionCheckInterval
	}
	for _, request := range requests {
		if !r.handleRequest(request) {
			return clockCheckInterval
		}
		*r.cron = *object.WithRunHandled(r.cron, request)
	}
	return 0
}

// handleRequest starts or skips a manual run. It returns false if the run has to wait.
func (r *cronJobSync) handleRequest(request time.Time) bool {
	switch {
	case object.RunRequestExpired(request, r.now, tables.Cluster(r.tx)):
		const format = "Skipped the run requested at %s: the request is more than a day old, or older than the " +
			"cluster. Run `mainstay run` again"
		r.events().Warning("RunExpired", fmt.Sprintf(format, formatTime(request)))
		return true
	case request.Sub(r.now) > object.RunRequestSkew:
		const format = "The run requested at %s is waiting, because that time is in the future: check the clocks"
		r.events().Once().Warning("RunInFuture", fmt.Sprintf(format, formatTime(request)))
		return false
	}
	if ptr.Deref(r.cron.Spec.Suspend, false) {
		r.deleteBlockedJobs() // startIfDue does this for a CronJob that is not suspended
	}
	return r.tryCreateJob(r.newManualJob(request), request)
}

func (r *cronJobSync) newManualJob(request time.Time) *batchv1.Job {
	job := r.newJob(request)
	job.Name = object.ManualRunName(r.cron.Name, request)
	job.Annotations[instantiateAnnotation] = "manual"
	return job
}

// restoreManualJobs is like restoreJobs, for manual runs. A restored run counts as handled.
func (r *cronJobSync) restoreManualJobs() {
	running := r.orphanedRuns(object.IsManualRun)
	for _, request := range slices.Backward(slices.SortedFunc(maps.Keys(running), time.Time.Compare)) {
		job := r.newManualJob(request)
		job.CreationTimestamp = metav1.NewTime(request)
		isNewer := func(other *batchv1.Job) bool { return other.CreationTimestamp.After(request) }
		if !running[request] && slices.ContainsFunc(r.jobs(), isNewer) {
			job.Annotations[object.JobFinishedAnnotation] = "true"
		}
		if request.After(object.LastHandledRun(r.cron)) {
			*r.cron = *object.WithRunHandled(r.cron, request)
		}
		r.restoreJob(job)
	}
}
