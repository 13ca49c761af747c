package health

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// runStartGrace is how long a run may wait for room, or for a registry. Many CronJobs are due at the same moment.
	runStartGrace = time.Minute
	// A run is overdue once it has taken overdueFactor times as long as the longest successful run, and the next run is
	// due. It then gets overdueGrace in addition.
	overdueFactor = 3
	overdueGrace  = 10 * time.Minute
	// assumedRunTime stands in for the longest run until one has succeeded. A first backup can take hours.
	assumedRunTime = 2 * time.Hour
	// maxOverdueWait limits how long a run that is far slower than earlier ones waits for the next one to be due.
	maxOverdueWait = 24 * time.Hour
)

// stuckRuns explains the oldest of the active runs that cannot start or does not end. lost is how many runs this has
// cost so far; if it is 0, v only says when to check again.
func stuckRuns(in *inputs, c *batchv1.CronJob, runs *cronspec.CronRuns, active []*batchv1.Job) (v verdict, lost int) {
	var recheckAt time.Time
	for _, job := range active {
		next := activeRun(in, c, runs, job)
		recheckAt = times.Sooner(recheckAt, next.recheckAt)
		if next.State.IsFailing() {
			lost++
			if lost == 1 {
				v = next
			}
		}
	}
	if lost > 0 && c.Spec.ConcurrencyPolicy == batchv1.ForbidConcurrent {
		due := cronspec.NextRun(c, v.Since)
		for ; lost < downAfterFailures && !due.IsZero() && !due.After(in.now); due = cronspec.NextRun(c, due) {
			lost++
		}
		if due.After(in.now) {
			recheckAt = times.Sooner(recheckAt, due)
		}
		blocker := "concurrencyPolicy Forbid"
		if composeview.PartOf(c) != nil {
			blocker = "that"
		}
		v.Steps[0].Text += ", and " + blocker + " blocks later runs"
	}
	v.recheckAt = recheckAt
	return v, lost
}

// activeRun checks a run that has not finished.
func activeRun(in *inputs, c *batchv1.CronJob, runs *cronspec.CronRuns, job *batchv1.Job) verdict {
	var pods []*corev1.Pod
	for pod := range tables.PodsOf(in.view, job) {
		if !podstatus.PodFinished(pod) && pod.DeletionTimestamp == nil {
			pods = append(pods, pod)
		}
	}
	v := blockedRun(in, RefOf(c), job, pods)
	limit := overdueAt(c, runs, job, pods)
	switch {
	case v.State.IsFailing() || limit.IsZero():
		return v
	case in.now.Before(limit):
		return verdict{recheckAt: times.Sooner(v.recheckAt, limit)}
	}
	return overdueRun(in, RefOf(c), runs, job, pods, limit)
}

// blockedRun checks whether a run can start. pods are its unfinished Pods.
func blockedRun(in *inputs, subject Ref, job *batchv1.Job, pods []*corev1.Pod) verdict {
	text := "a run of " + in.name(subject).String() + " cannot start"
	v := newVerdict(subject, Degraded, reasonRunCannotStart, text, in.command("describe", RefOf(job)))
	switch {
	case ptr.Deref(job.Spec.Suspend, false) || ptr.Deref(job.Spec.Parallelism, 1) == 0:
		v.Steps[0].Text += ": its jobTemplate has suspend: true or parallelism: 0"
		v.Since = job.CreationTimestamp.Add(runStartGrace)
	case len(pods) == 0 || slices.ContainsFunc(pods, hasStarted):
		return verdict{}
	default:
		pod := slices.MinFunc(pods, func(a, b *corev1.Pod) int { return blockedAt(in, a).Compare(blockedAt(in, b)) })
		steps, dependsOn := explainPod(in, pod)
		v.Steps, v.DependsOn = append(v.Steps, steps...), dependsOn
		v.Since = blockedAt(in, pod)
	}
	if in.now.Before(v.Since) {
		return verdict{recheckAt: v.Since}
	}
	return v
}

// hasStarted reports whether a Pod is doing its work, which may be that of an init container. The Job decides how often
// it may crash.
func hasStarted(pod *corev1.Pod) bool {
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		isSidecar := func(spec corev1.Container) bool { return spec.Name == c.Name && podstatus.IsSidecar(&spec) }
		if podproblem.IsCrashing(&c) || c.State.Running != nil &&
			!slices.ContainsFunc(pod.Spec.InitContainers, isSidecar) {
			return true
		}
	}
	return false
}

// blockedAt returns from when a Pod that has not started counts as blocked. A Pod that was blocked stays so while it
// tries again.
func blockedAt(in *inputs, pod *corev1.Pod) time.Time {
	if podproblem.DiagnosePod(pod).Severity >= podproblem.Unscheduled || in.past.reason() == reasonRunCannotStart {
		return pod.CreationTimestamp.Add(runStartGrace)
	}
	since := pod.CreationTimestamp.Time
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if c.State.Terminated != nil { // the Pod is between two containers
			since = times.Later(since, c.State.Terminated.FinishedAt.Time)
		}
	}
	return since.Add(creationGrace)
}

// overdueAt returns when a run has taken too long. It returns the zero time if the Job has a deadline of its own.
func overdueAt(c *batchv1.CronJob, runs *cronspec.CronRuns, job *batchv1.Job, pods []*corev1.Pod) time.Time {
	if job.Spec.ActiveDeadlineSeconds != nil {
		return time.Time{}
	}
	started := workBegan(job, pods)
	longest, next := assumedRunTime, cronspec.NextRun(c, started)
	if runs.LongestSeconds > 0 {
		longest, next = object.Seconds(runs.LongestSeconds), times.Sooner(next, started.Add(maxOverdueWait))
	}
	return times.Later(started.Add(overdueFactor*longest), next).Add(overdueGrace)
}

// workBegan returns when a Job began to run. The time for which its first attempt was blocked does not count.
func workBegan(job *batchv1.Job, pods []*corev1.Pod) time.Time {
	var began time.Time
	retried := job.Status.Failed > 0
	for _, pod := range pods {
		for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			retried = retried || c.RestartCount > 0
			if c.State.Running != nil {
				began = times.Sooner(began, c.State.Running.StartedAt.Time)
			}
		}
	}
	if retried {
		return job.CreationTimestamp.Time
	}
	return times.Later(job.CreationTimestamp.Time, began)
}

func overdueRun(
	in *inputs, subject Ref, runs *cronspec.CronRuns, job *batchv1.Job, pods []*corev1.Pod, since time.Time,
) verdict {
	text := "a run of " + in.name(subject).String() + " has not ended since " + formatMinute(job.CreationTimestamp.Time)
	if runs.LongestSeconds > 0 {
		text += " (earlier runs took at most " + duration.HumanDuration(object.Seconds(runs.LongestSeconds)) + ")"
	}
	v := newVerdict(subject, Degraded, reasonRunOverdue, text, in.command("describe", RefOf(job)))
	v.Since = since
	if pod := tables.FailedPodOf(in.view, job); pod.Name != "" {
		v.Steps = append(v.Steps, failedPodStep(in, subject, pod))
	}
	for _, pod := range pods {
		if node := in.nodeNamed(pod.Spec.NodeName); node != nil && !object.NodeReady(node) {
			steps, dependsOn := explainPod(in, pod)
			v.Steps, v.DependsOn = append(v.Steps[:1], steps...), dependsOn
		}
	}
	return v
}

func formatMinute(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }
