package revision

import (
	"cmp"
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// declaredJob is like workload for a Job. It goes by the Job's result, since a finished Job may have been deleted.
func declaredJob(r state.Reader, source *object.Source) *lagging {
	key := state.Key{Namespace: source.Namespace, Name: source.Spec.Name}
	if result := tables.ResultOf(r, source); result != nil {
		if result.Succeeded() {
			return nil
		}
		return &lagging{failed: true, object: result, message: func() string { return jobFailure(r, key, result) }}
	}
	job, exists := state.Get[*batchv1.Job](r, key)
	switch {
	case !exists:
		return laggingWith("Job %s is being created", key)
	case ptr.Deref(job.Spec.Suspend, false): // like a paused Deployment, it is as the repository wants it
		return nil
	}
	if held := object.JobCondition(job, object.ReasonHeld); held != nil {
		return &lagging{held: true, message: func() string { return fmt.Sprintf("Job %s %s", key, held.Message) }}
	}
	return &lagging{message: func() string { return jobProgress(r, job) }}
}

// jobFailure says why a Job failed. If that was before the revision came into force, it also says what to do.
func jobFailure(r state.Reader, job state.Key, result *object.JobResult) string {
	if result.Spec.FinishedAt.Time.Before(activatedAt(r)) {
		const format = "Job %s failed earlier and is unchanged; change its template to run it again, or remove it: %s"
		return fmt.Sprintf(format, job, result.Spec.Failure)
	}
	return fmt.Sprintf("Job %s failed: %s", job, result.Spec.Failure)
}

// activatedAt returns when the revision in force was activated, or the zero time.
func activatedAt(r state.Reader) time.Time {
	rev, ok := state.Get[*object.Revision](r, state.Key{Name: tables.Cluster(r).Status.Revision})
	if !ok || rev.Status.ActivatedAt == nil {
		return time.Time{}
	}
	return rev.Status.ActivatedAt.Time
}

// jobProgress says how far an unfinished Job has come.
func jobProgress(r state.Reader, job *batchv1.Job) string {
	name := "Job " + state.KeyOf(job).String()
	done := fmt.Sprintf("%s: %d of %d Pods succeeded", name, job.Status.Succeeded, ptr.Deref(job.Spec.Completions, 1))
	return join(done, cmp.Or(podcontrol.LastFailure(r, job), stuckPod(r, job)))
}

// stuckPod names a Pod of the Job that cannot start and says why, or returns "". A Job's Pods need not become ready.
func stuckPod(r state.Reader, job *batchv1.Job) string {
	for pod := range tables.PodsOf(r, job) {
		if why := stuck(pod); why != "" && lacking(pod) {
			return fmt.Sprintf("Pod %s: %s", pod.Name, why)
		}
	}
	return ""
}
