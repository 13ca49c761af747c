package health

import (
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// downAfterFailures is how many runs in a row must fail until a CronJob is Down.
const downAfterFailures = 3

// The reasons of CronJobs.
const (
	reasonCronJobSuspended = "CronJobSuspended"
	reasonRunFailed        = "RunFailed"
	reasonRunMissed        = "RunMissed"
	reasonRunCannotStart   = "RunCannotStart"
	reasonRunOverdue       = "RunOverdue"
)

// judgeCronJob checks a CronJob's last runs, and its current ones. A run in progress changes nothing unless it is
// stuck.
func judgeCronJob(in *inputs, c *batchv1.CronJob) verdict {
	subject := RefOf(c)
	if ptr.Deref(c.Spec.Suspend, false) {
		return newVerdict(subject, Suspended, reasonCronJobSuspended, in.name(subject).String()+" is suspended", "")
	}
	runs, active := runsOf(in.view, c)
	v, lost := stuckRuns(in, c, &runs, active)
	if lost == 0 && runs.Failures > 0 {
		v.Check = failedRuns(in, subject, &runs)
	}
	if runs.Failures > 0 {
		v.Since = runs.FailingSince
	}
	if runs.Failures+lost >= downAfterFailures {
		v.State = Down
	}
	return v
}

// runsOf returns a CronJob's finished runs, and the Jobs whose outcome still matters, oldest first. A Job that is
// stopping its Pods after a failure counts as finished.
func runsOf(view state.Reader, c *batchv1.CronJob) (runs cronspec.CronRuns, active []*batchv1.Job) {
	runs = tables.RunsOf(view, c)
	jobs := slices.Collect(state.ListBy(view, tables.JobsByOwner, string(c.UID)))
	jobs = slices.DeleteFunc(jobs, object.JobFinished)
	slices.SortStableFunc(jobs, func(a, b *batchv1.Job) int {
		return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
	})
	for _, job := range jobs {
		if failing := object.JobCondition(job, batchv1.JobFailureTarget); failing != nil {
			if run, known := tables.FailedRun(view, job, failing); known {
				runs.Add(run)
			}
		} else if runs.Failures > 0 || !job.CreationTimestamp.Time.Before(runs.Last.StartedAt) {
			active = append(active, job) // Otherwise a later run has done its work.
		}
	}
	return runs, active
}

// failedRuns explains the last run, which has failed. Its Job and its Pods may be gone.
func failedRuns(in *inputs, subject Ref, runs *cronspec.CronRuns) Check {
	last := &runs.Last
	text := "the last run of " + in.name(subject).String() + " failed"
	if runs.Failures > 1 {
		text = fmt.Sprintf("the last %d runs of %s failed", runs.Failures, in.name(subject))
	}
	reason, run := reasonRunFailed, "Job "+last.Job
	if in.serviceOf(subject) != nil {
		run = "it"
	}
	switch last.Outcome {
	case cronspec.RunMissed:
		reason = reasonRunMissed
		text += ": the run for " + formatMinute(last.StartedAt) + " was not started within startingDeadlineSeconds"
	case cronspec.RunReplaced:
		text += ": Job " + last.Job + " had not finished when the next run replaced it"
	case cronspec.RunAbandoned:
		text += ": " + run + " could not start"
	}
	v := newVerdict(subject, Degraded, reason, text, in.command("describe", subject))
	if last.Message != "" && last.Pod.Problem == "" {
		job := Ref{Kind: kindJob, Namespace: subject.Namespace, Name: last.Job}
		v.Steps = append(v.Steps, Step{Ref: job, Text: withDetail(run, last.Message)})
	}
	if last.Pod.Name != "" {
		v.Steps = append(v.Steps, failedPodStep(in, subject, last.Pod))
	}
	return v.Check
}

func failedPodStep(in *inputs, cronJob Ref, pod cronspec.FailedPod) Step {
	namespace, name := cronJob.Namespace, "Pod "+pod.Name
	service := in.serviceOf(cronJob)
	if service != nil {
		name = "service " + service.Name
	}
	step := Step{Ref: Ref{Kind: kindPod, Namespace: namespace, Name: pod.Name}}
	step.Text = withDetail(name, pod.Problem)
	if pod.Problem == "" {
		step.Text += " did not finish"
	}
	if pod.Container != "" {
		step.setLog(Log{Namespace: namespace, Pod: pod.Name, Container: pod.Container})
	}
	if step.Command != "" && service.Argument() != "" {
		step.Command = in.command("logs", cronJob)
	}
	return step
}
