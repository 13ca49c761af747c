package cronjob

import (
	"fmt"
	"time"

	"github.com/robfig/cron/v3"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object/kube"
)

const (
	// manyMissed is how many missed runs Kubernetes accepts without a warning.
	manyMissed = 100
	// recheck is the longest time between two looks at the clock. Timers do not notice when the clock is set.
	recheck = 30 * time.Second
	// adoptionCheck is the longest time between two checks whether restored Jobs have adopted their Pods.
	adoptionCheck = time.Second
	// clockError is how far in the future the last run must lie before it is blamed on a wrong clock. After a smaller
	// step back, the CronJob waits, so that no run is repeated.
	clockError = 24 * time.Hour
)

// startIfDue starts the newest run that is due. Earlier ones that were missed are dropped. It returns when to look
// again.
func (r *run) startIfDue() (time.Duration, error) {
	if ptr.Deref(r.cron.Spec.Suspend, false) {
		return 0, nil
	}
	if r.awaitsAdoption() {
		return adoptionCheck, nil
	}
	schedule, err := kube.Schedule(r.cron)
	if err != nil {
		return 0, fmt.Errorf("read the schedule: %w", err)
	}
	since := r.handledUntil()
	if latest, ok := latestDue(schedule, since, r.now); ok {
		r.startUnlessLate(schedule, since, latest)
		since = latest
	}
	if next := schedule.Next(since); !next.IsZero() {
		return min(next.Sub(r.now), recheck), nil
	}
	return 0, nil // a date that does not exist, such as February 30
}

// handledUntil returns the time up to which no run is owed. It is never before the CronJob's creation: a rebuilt
// cluster cannot know all the runs that the previous one started.
func (r *run) handledUntil() time.Time {
	since := r.cron.CreationTimestamp.Time
	if last := r.cron.Status.LastScheduleTime; last != nil && (last.After(since) || since.After(r.now)) {
		since = last.Time
	}
	if since.Sub(r.now) > clockError {
		const format = "The clock was set back from %s or later; the schedule continues from now"
		r.emit(corev1.EventTypeWarning, "ClockSetBack", fmt.Sprintf(format, stamp(since.UTC())))
		since = r.now.Truncate(time.Second)
		r.cron.Status.LastScheduleTime = &metav1.Time{Time: since}
	}
	return since.UTC()
}

// startUnlessLate starts the run for the time latest, unless startingDeadlineSeconds has passed.
func (r *run) startUnlessLate(schedule cron.Schedule, since, latest time.Time) {
	if deadline := r.cron.Spec.StartingDeadlineSeconds; deadline != nil {
		if r.now.Unix()-latest.Unix() > *deadline {
			const format = "The run for %s is skipped: it did not start within startingDeadlineSeconds (%d)"
			r.emitOnce(corev1.EventTypeWarning, "MissSchedule", fmt.Sprintf(format, stamp(latest), *deadline))
			return
		}
		since = time.Unix(max(since.Unix(), r.now.Unix()-*deadline), 0) // Runs past their deadline do not count.
	}
	if missedMany(schedule, since, r.now) {
		const format = "More than %d runs were missed, and only the newest is made up for. Check the clock, or set " +
			"startingDeadlineSeconds"
		r.emitOnce(corev1.EventTypeWarning, "TooManyMissedTimes", fmt.Sprintf(format, manyMissed))
	}
	r.start(latest)
}

// latestDue returns the last scheduled time that is after since and not after now. Its cost does not grow with the
// number of missed runs.
func latestDue(schedule cron.Schedule, since, now time.Time) (latest time.Time, ok bool) {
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

// missedMany reports whether more than manyMissed runs were due after since.
func missedMany(schedule cron.Schedule, since, now time.Time) bool {
	for range manyMissed + 1 {
		if since = schedule.Next(since); !isDue(since, now) {
			return false
		}
	}
	return true
}

// isDue reports whether a result of Next has been reached. Next returns the zero time if it finds no match.
func isDue(next, now time.Time) bool { return !next.IsZero() && !next.After(now) }
