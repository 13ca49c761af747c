// Package cronspec reads the schedules of CronJobs and backups, and the record of a CronJob's last runs.
package cronspec

import (
	"cmp"
	"errors"
	"strings"
	"time"
	_ "time/tzdata" // so that time zones work on machines that have no database of them

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/kubernetes/pkg/util/parsers"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Schedule parses a CronJob's schedule. The default time zone is UTC, so that all servers agree.
func Schedule(c *batchv1.CronJob) (cron.Schedule, error) {
	zone := ptr.Deref(c.Spec.TimeZone, "UTC")
	return parsers.ParseCronScheduleWithPanicRecovery("TZ=" + zone + " " + c.Spec.Schedule)
}

// NextRun returns the first scheduled time of a CronJob after a given time. It returns the zero time if the CronJob is
// suspended, or its schedule names no date that exists.
func NextRun(c *batchv1.CronJob, after time.Time) time.Time {
	schedule, err := Schedule(c)
	if err != nil || ptr.Deref(c.Spec.Suspend, false) {
		return time.Time{}
	}
	if every, ok := schedule.(cron.ConstantDelaySchedule); ok { // An interval counts from the last run.
		since := ptr.Deref(c.Status.LastScheduleTime, c.CreationTimestamp).Time
		if changed := object.RescheduledAt(c); changed.After(since) {
			since = changed
		}
		after = since.Add(max(after.Sub(since), 0).Truncate(every.Delay))
	}
	return schedule.Next(after)
}

// BackupSchedule parses a schedule of backups. The default time zone is UTC, so that all servers agree.
func BackupSchedule(text, zone string) (cron.Schedule, error) {
	if strings.Contains(text, "TZ") {
		return nil, errors.New("must not name a time zone: set spec.backups.timeZone in mainstay.yaml")
	}
	schedule, err := parsers.ParseCronScheduleWithPanicRecovery("TZ=" + cmp.Or(zone, "UTC") + " " + text)
	if err != nil {
		return nil, errors.New(`must be a cron schedule, such as "0 3 * * *" or "@every 6h"`)
	}
	if interval, ok := strings.CutPrefix(strings.TrimSpace(text), "@every "); ok {
		if every, _ := time.ParseDuration(interval); every < time.Second {
			return nil, errors.New("must have an interval of at least 1s")
		}
	}
	if schedule.Next(time.Unix(0, 0)).IsZero() {
		return nil, errors.New("names a date that does not exist: correct the day or the month")
	}
	return schedule, nil
}
