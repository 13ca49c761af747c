package tables

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxProblemRunes limits the description of a failed Pod, which is stored in annotations.
const maxProblemRunes = 500

// RunsOf summarizes the finished runs of a CronJob, including those that its controller has yet to record. Below
// object.HealthLevel nothing is recorded, so only the Jobs that still exist count.
func RunsOf(r state.Reader, cron *batchv1.CronJob) cronspec.CronRuns {
	runs, recorded := cronspec.RecordedRuns(cron)
	var finished []cronspec.CronRun
	for job := range state.ListBy(r, JobsByOwner, string(cron.UID)) {
		isJob := func(ref corev1.ObjectReference) bool { return ref.UID == job.UID }
		if recorded && !slices.ContainsFunc(cron.Status.Active, isJob) {
			continue
		}
		if run, ok := runOf(r, job); ok {
			finished = append(finished, run)
		}
	}
	slices.SortFunc(finished, func(a, b cronspec.CronRun) int {
		return cmp.Or(a.EndedAt.Compare(b.EndedAt), a.StartedAt.Compare(b.StartedAt))
	})
	for _, run := range finished {
		runs.Add(run)
	}
	return runs
}

// runOf describes the run of a Job. ok is false if the Job has not finished, or its outcome is unknown.
func runOf(r state.Reader, job *batchv1.Job) (run cronspec.CronRun, ok bool) {
	if failed := object.JobCondition(job, batchv1.JobFailed); failed != nil {
		return FailedRun(r, job, failed)
	}
	complete := object.JobCondition(job, batchv1.JobComplete)
	if complete == nil {
		return run, false
	}
	run = cronspec.CronRun{Outcome: cronspec.RunSucceeded, Job: job.Name, StartedAt: job.CreationTimestamp.UTC()}
	run.EndedAt = complete.LastTransitionTime.UTC()
	if isRestoredHistory(job) { // The condition is as old as the rebuild.
		run.EndedAt = run.StartedAt
	}
	return run, true
}

// FailedRun describes the run of a Job with the condition Failed or FailureTarget. ok is false if the outcome is
// unknown: the Job was restored after a rebuild, and no Pod shows a failure.
func FailedRun(r state.Reader, job *batchv1.Job, failed *batchv1.JobCondition) (run cronspec.CronRun, ok bool) {
	return cronspec.CronRun{
		Outcome:   cronspec.RunFailed,
		Job:       job.Name,
		StartedAt: job.CreationTimestamp.UTC(),
		EndedAt:   failed.LastTransitionTime.UTC(),
		Message:   failed.Message,
		Pod:       FailedPodOf(r, job),
	}, !isRestoredHistory(job) || job.Status.Failed > 0
}

func isRestoredHistory(job *batchv1.Job) bool {
	_, restored := job.Annotations[object.JobFinishedAnnotation]
	return restored
}

// FailedPodOf returns the Pod that best explains why a Job has not succeeded: the newest Pod with a problem, or else
// the newest that has not succeeded. The result is empty if there is none.
func FailedPodOf(r state.Reader, job *batchv1.Job) cronspec.FailedPod {
	found, recorded := cronspec.RecordedFailedPod(job)
	if recorded {
		return found
	}
	var created time.Time
	for pod := range state.ListBy(r, PodsByOwner, string(job.UID)) {
		if pod.Status.Phase == corev1.PodSucceeded {
			continue
		}
		next := describeFailedPod(pod)
		sameKind := (next.Problem == "") == (found.Problem == "")
		if sameKind && !pod.CreationTimestamp.Time.Before(created) || !sameKind && next.Problem != "" {
			found, created = next, pod.CreationTimestamp.Time
		}
	}
	return found
}

func describeFailedPod(pod *corev1.Pod) cronspec.FailedPod {
	asItWas := *pod
	asItWas.DeletionTimestamp = nil // a terminating Pod has no diagnosis
	problem := fmt.Sprintf("%.*s", maxProblemRunes, display.OneLine(podproblem.DiagnosePod(&asItWas).Summary()))
	return cronspec.FailedPod{Name: pod.Name, Container: containerToBlame(pod), Problem: problem}
}

// containerToBlame returns a container that has failed, or else one that has run, or "". Init containers come last:
// sidecars are killed when the Pod terminates.
func containerToBlame(pod *corev1.Pod) (name string) {
	for _, c := range slices.Concat(pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses) {
		last := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
		if last != nil && last.ExitCode != 0 {
			return c.Name
		}
		if last != nil || c.State.Running != nil {
			name = cmp.Or(name, c.Name)
		}
	}
	return name
}
