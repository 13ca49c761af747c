package cronjob

import (
	"fmt"
	"time"

	"github.com/robfig/cron/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
)

const (
	// maxMissedSchedules is how many missed runs Kubernetes accepts without a warning.
	maxMissedSchedules = 100
	// clockCheckInterval is the longest time between two checks of the clock. Timers do not notice when the wall clock
	// is adjusted.
	clockCheckInterval = 30 * time.Second
	// adoptionCheckInterval is the longest time between two checks of whether restored Jobs have adopted their Pods.
	adoptionCheckInterval = time.Second
	// maxClockRollback is how far in the future lastScheduleTime may be. Beyond that, the clock is assumed to have been
	// wrong. If the clock moves back by less, the CronJob waits, so that no run is repeated.
	maxClockRollback = 24 * time.Hour
	// maxClockSkew is how far in the future the recorded time of a schedule change may be. The server that recorded it
	// may have a faster clock.
	maxClockSkew = 5 * time.Minute
)

// startIfDue starts the newest run that is due. Earlier missed runs are skipped. It returns when to check again.
func (r *cronJobSync) startIfDue() (time.Duration, error) {
	if ptr.Deref(r.cron.Spec.Suspend, false) {
		return 0, nil
	}
	if r.awaitsAdoption() {
		return adoptionCheckInterval, nil
	}
	schedule, err := cronspec.Schedule(r.cron)
	if err != nil {
		return 0, fmt.Errorf("parse schedule: %w", err)
	}
	rerun := r.deleteBlockedJobs()
	since := r.earliestScheduleTime()
	if latest, ok := mostRecentScheduleTime(schedule, since, r.now); ok {
		r.startUnlessLate(schedule, since, latest)
		since = latest
	} else if rerun && since.Equal(r.cron.Status.LastScheduleTime.Time) {
		r.startUnlessLate(schedule, since, since)
	}
	if next := schedule.Next(since); !next.IsZero() {
		return min(next.Sub(r.now), clockCheckInterval), nil
	}
	return 0, nil // a date that does not exist, such as February 30
}

// earliestScheduleTime returns the time after which runs may be due. The result is never before the CronJob's creation,
// because the record of earlier runs is lost in a cluster rebuild. It is also never before the last change of the
// schedule.
func (r *cronJobSync) earliestScheduleTime() time.Time {
	since := r.cron.CreationTimestamp.Time
	if last := r.cron.Status.LastScheduleTime; last != nil && (last.After(since) || since.After(r.now)) {
		since = last.Time
	}
	if since.Sub(r.now) > maxClockRollback {
		const format = "The clock has moved backwards after reaching %s; the schedule resumes from the current time"
		r.events().Warning("ClockSetBack", fmt.Sprintf(format, formatTime(since.UTC())))
		since = r.now.Truncate(time.Second)
		r.cron.Status.LastScheduleTime = &metav1.Time{Time: since}
	}
	if changed := object.RescheduledAt(r.cron); changed.After(since) && changed.Sub(r.now) <= maxClockSkew {
		since = changed
	}
	return since.UTC()
}

// startUnlessLate starts the run for the time latest, unless startingDeadlineSeconds has passed.
func (r *cronJobSync) startUnlessLate(schedule cron.Schedule, since, latest time.Time) {
	if deadline := r.cron.Spec.StartingDeadlineSeconds; deadline != nil {
		if r.now.Unix()-latest.Unix() > *deadline {
			const format = "Missed scheduled time to start a job: %s (startingDeadlineSeconds is %d)"
			r.events().Once().Warning("MissSchedule", fmt.Sprintf(format, formatTime(latest), *deadline))
			r.recordMissed(latest)
			return
		}
		since = time.Unix(max(since.Unix(), r.now.Unix()-*deadline), 0) // Runs past their deadline do not count.
	}
	if tooManyMissed(schedule, since, r.now) {
		const format = "Too many missed start times (more than %d); only the most recent one is run. " +
			"Set or decrease .spec.startingDeadlineSeconds or check clock skew"
		r.events().Once().Warning("TooManyMissedTimes", fmt.Sprintf(format, maxMissedSchedules))
	}
	r.createJob(latest)
}

// mostRecentScheduleTime returns the last scheduled time that is after since and not after now. Its cost does not grow
// with the number of missed runs.
func mostRecentScheduleTime(schedule cron.Schedule, since, now time.Time) (latest time.Time, ok bool) {
	latest = schedule.Next(since)
	if !isDue(latest, now) {
		return time.Time{}, false
	}
	if every, isInterval := schedule.(cron.ConstantDelaySchedule); isInterval {
		return latest.Add(now.Sub(latest).Truncate(every.Delay)), true
	}
	// Bisect. Nothing is due after upper, and scheduled times are at least a minute apart.
	for upper := now; upper.Sub(latest) >= time.Minute; {
		middle := latest.Add(upper.Sub(latest) / 2)
		if next := schedule.Next(middle); isDue(next, now) {
			latest = next
		} else {
			upper = middle
		}
	}
	return latest, true
}

// tooManyMissed reports whether more than maxMissedSchedules runs were due after since.
func tooManyMissed(schedule cron.Schedule, since, now time.Time) bool {
	for range maxMissedSchedules + 1 {
		since = schedule.Next(since)
		if !isDue(since, now) {
			return false
		}
	}
	return true
}

// isDue reports whether a result of Next has been reached. Next returns the zero time if it finds no match.
func isDue(next, now time.Time) bool { return !next.IsZero() && !next.After(now) }
