package cronspec

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// These records of a CronJob and of a failed Job need HealthLevel.
var (
	RunsRecord      = &record.Annotation[CronRuns]{Key: "mainstay.dev/runs"}
	FailedPodRecord = &record.Annotation[FailedPod]{Key: "mainstay.dev/failed-pod"}
)

// RunOutcome says how a run of a CronJob ended.
type RunOutcome string

// The outcomes of a run. All but RunSucceeded are failures.
const (
	RunSucceeded RunOutcome = "Succeeded"
	RunFailed    RunOutcome = "Failed"
	RunMissed    RunOutcome = "Missed"    // it was not started within startingDeadlineSeconds
	RunReplaced  RunOutcome = "Replaced"  // it had not finished when the next run replaced it
	RunAbandoned RunOutcome = "Abandoned" // it could not start, and was deleted because the template changed
)

// CronRuns summarizes the finished runs of a CronJob. It outlives their Jobs. Use tables.RunsOf to read it.
// +k8s:deepcopy-gen=false
type CronRuns struct {
	Last         CronRun   `json:"last,omitzero"`
	Failures     int       `json:"failures,omitempty"`    // how many runs in a row have failed
	FailingSince time.Time `json:"failingSince,omitzero"` // when the first of them ended
	// LongestSeconds is the duration of the longest successful run, at least 1. It is 0 until a run has succeeded.
	LongestSeconds int64     `json:"longestSeconds,omitempty"`
	Suspended      bool      `json:"suspended,omitempty"`
	ResumedAt      time.Time `json:"resumedAt,omitzero"` // earlier runs were skipped on purpose
}

// CronRun is one finished run of a CronJob. Its Outcome is "" if there is no such run.
// +k8s:deepcopy-gen=false
type CronRun struct {
	Outcome   RunOutcome `json:"outcome"`
	Job       string     `json:"job,omitempty"` // "" for RunMissed
	StartedAt time.Time  `json:"startedAt"`     // for RunMissed, the scheduled time
	EndedAt   time.Time  `json:"endedAt"`
	Message   string     `json:"message,omitempty"` // why the Job failed
	Pod       FailedPod  `json:"pod,omitzero"`
}

// FailedPod names the Pod that explains why a Job did not succeed. It never holds a container's output.
// +k8s:deepcopy-gen=false
type FailedPod struct {
	Name      string `json:"name"`
	Container string `json:"container,omitempty"` // the container whose log may say more; "" if none has run
	Problem   string `json:"problem,omitempty"`   // "" if the Pod was still running
}

// Add records a run that has just ended.
func (r *CronRuns) Add(run CronRun) {
	// Runs may overlap. A run that also ended before the last one is newer: the clock has been set back.
	overtaken := run.StartedAt.Before(r.Last.StartedAt) && !run.EndedAt.Before(r.Last.EndedAt)
	switch {
	case run.Outcome == RunSucceeded:
		r.LongestSeconds = max(r.LongestSeconds, int64(run.EndedAt.Sub(run.StartedAt).Seconds()), 1)
		if !overtaken {
			r.Failures, r.FailingSince = 0, time.Time{}
		}
	case r.Failures > 0:
		r.Failures++
	case !overtaken:
		r.Failures, r.FailingSince = 1, run.EndedAt
	}
	if !overtaken {
		r.Last = run
	}
}

// RecordedRuns returns what SetRuns has recorded. ok is false if there is no record.
func RecordedRuns(c *batchv1.CronJob) (runs CronRuns, ok bool) {
	runs, err := RunsRecord.Get(c)
	return runs, err == nil && RunsRecord.Has(c)
}

// SetRuns records the runs of a CronJob. c may be a shallow copy.
func SetRuns(c *batchv1.CronJob, runs CronRuns) { RunsRecord.Set(c, runs) }

// RecordedFailedPod returns what SetFailedPod has recorded. ok is false if there is no record.
func RecordedFailedPod(j *batchv1.Job) (pod FailedPod, ok bool) {
	pod, err := FailedPodRecord.Get(j)
	return pod, err == nil && FailedPodRecord.Has(j)
}

// SetFailedPod records the Pod that made a Job fail, because the Pod may be deleted before the Job has finished.
func SetFailedPod(j *batchv1.Job, pod FailedPod) { FailedPodRecord.Set(j, pod) }
