package revision

import (
	"cmp"
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// checkJob is like checkWorkload for a Job. It uses the Job's result, since a finished Job may have been deleted.
func checkJob(r state.Reader, source *object.Source) *verdict.Fact {
	key := state.Key{Namespace: source.Namespace, Name: source.Spec.Name}
	if result := tables.ResultOf(r, source); result != nil {
		if result.Succeeded() {
			return nil
		}
		message := func() string { return jobFailure(r, key, result) }
		return &verdict.Fact{State: verdict.Broken, Basis: verdict.Observed, Object: result, Text: message}
	}
	job, exists := state.Get[*batchv1.Job](r, key)
	switch {
	case !exists:
		return pendingf("Job %s is being created", key)
	case ptr.Deref(job.Spec.Suspend, false): // like a paused Deployment, it is in its desired state
		return nil
	}
	if held := object.JobCondition(job, object.ReasonHeld); held != nil {
		message := func() string { return fmt.Sprintf("%s %s", wording.Name(job), held.Message) }
		return &verdict.Fact{State: verdict.Held, Basis: verdict.Observed, Text: message}
	}
	pending := &verdict.Fact{Basis: verdict.Observed, Text: func() string { return jobProgress(r, job) }}
	for pod := range tables.PodsOf(r, job) {
		if podcontrol.Active(pod) && podcontrol.HasBegun(pod) {
			return pending // work that has begun has no deadline but the Job's own
		}
	}
	pending.Object = job
	pending.Progress = func(now time.Time) time.Time { return unstartedSince(r, job, now) }
	return pending
}

// unstartedSince returns since when a Job's Pods have been waiting to start, or now if it has none.
func unstartedSince(r state.Reader, job *batchv1.Job, now time.Time) time.Time {
	since := now
	for pod := range tables.PodsOf(r, job) {
		if waiting := waitingSince(r, pod, now); podcontrol.Active(pod) && waiting.Before(since) {
			since = waiting
		}
	}
	return since
}

// jobFailure says why a Job failed. If the Job failed before the revision became active, the message also says what to
// do.
func jobFailure(r state.Reader, job state.Key, result *object.JobResult) string {
	failure := result.Spec.Failure
	if !result.Spec.Interrupted {
		// The result may have been written by any Mainstay version: a rebuilt cluster recovers it from a node.
		failure = containeroutput.OldTextWithoutOutput(failure)
	}
	name := tables.Name(r, "Job", job)
	if result.Spec.FinishedAt.Time.Before(activatedAt(r, job.Namespace)) {
		const format = "%s failed earlier and is unchanged; %s, or remove it: %s"
		return name.Sprintf(format, name, wording.RunAgain, failure)
	}
	return fmt.Sprintf("%s failed: %s", name, failure)
}

// activatedAt returns when the revision of a namespace was activated, or the zero time.
func activatedAt(r state.Reader, namespace string) time.Time {
	return ptr.Deref(tables.RevisionIn(r, namespace).Status.ActivatedAt, metav1.Time{}).Time
}

// jobProgress says how far an unfinished Job has progressed.
func jobProgress(r state.Reader, job *batchv1.Job) string {
	name := wording.Name(job)
	done := name.Sprintf("%s: %d of %d %s succeeded",
		name, job.Status.Succeeded, ptr.Deref(job.Spec.Completions, 1), wording.Pods)
	return joinReason(done, cmp.Or(podcontrol.LastFailure(r, job), stuckPod(r, job)))
}

// stuckPod names a Pod of the Job that cannot start and says why, or returns "". A Job's Pods need not become ready.
func stuckPod(r state.Reader, job *batchv1.Job) string {
	for pod := range tables.PodsOf(r, job) {
		if why := stuckReason(pod); why != "" && blocksRollout(pod) {
			return fmt.Sprintf("%s: %s", wording.Short(pod), why)
		}
	}
	return ""
}
