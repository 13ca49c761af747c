package cronjob

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// saveRuns puts the record of runs into the CronJob. It is written in the same transaction that removes finished Jobs
// from status.active, so each run counts once.
func (r *cronJobSync) saveRuns() {
	if r.runs != (cronspec.CronRuns{}) && tables.Level(r.tx) >= object.HealthLevel {
		cronspec.SetRuns(r.cron, r.runs)
	}
}

// recordSuspension records when the CronJob is resumed, because it has not missed the runs before that.
func (r *cronJobSync) recordSuspension() {
	suspended := ptr.Deref(r.cron.Spec.Suspend, false)
	if r.runs.Suspended && !suspended {
		r.runs.ResumedAt = r.timestamp()
	}
	r.runs.Suspended = suspended
}

// recordMissed records that a run was not started in time. It does not count if the CronJob was suspended then, or if
// another run was at work: a long run may outlast the next run's starting deadline.
func (r *cronJobSync) recordMissed(scheduled time.Time) {
	if scheduled.After(r.runs.ResumedAt) && scheduled.After(r.runs.Last.EndedAt) && len(r.activeJobs()) == 0 {
		r.runs.Add(cronspec.CronRun{Outcome: cronspec.RunMissed, StartedAt: scheduled.UTC(), EndedAt: r.timestamp()})
	}
}

// recordReplaced records the Jobs that a run replaces, if they have had at least half of an interval to finish. A
// manual run or a late run may have had only a moment.
func (r *cronJobSync) recordReplaced(jobs []*batchv1.Job, due time.Time) {
	schedule, err := cronspec.Schedule(r.cron)
	if err != nil {
		return // startIfDue reports it
	}
	next := schedule.Next(due)
	interval := schedule.Next(next).Sub(next)
	for _, job := range jobs {
		if r.now.Sub(job.CreationTimestamp.Time) >= interval/2 {
			r.recordUnfinished(job, cronspec.RunReplaced)
		}
	}
}

// recordUnfinished records a run whose Job is about to be deleted.
func (r *cronJobSync) recordUnfinished(job *batchv1.Job, outcome cronspec.RunOutcome) {
	r.runs.Add(cronspec.CronRun{
		Outcome:   outcome,
		Job:       job.Name,
		StartedAt: job.CreationTimestamp.UTC(),
		EndedAt:   r.timestamp(),
		Pod:       tables.FailedPodOf(r.tx, job),
	})
}

// timestamp returns the current time at the precision of the store.
func (r *cronJobSync) timestamp() time.Time { return r.now.Truncate(time.Second).UTC() }
