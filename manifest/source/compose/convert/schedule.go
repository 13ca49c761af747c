package convert

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// isScheduled reports whether a service runs only at the times of its x-mainstay.schedule.
func (s *service) isScheduled() bool {
	return s.written.Get(project.ExtensionKey).Get("schedule") != nil
}

// checkSchedule reports the keys that do not fit a service's schedule, or that need one.
func (r *report) checkSchedule(s *service) {
	settings, key := r.project.ServiceSettings(s.Name), s.key.Child(project.ExtensionKey, "schedule")
	switch {
	case !s.isScheduled() && settings.Timezone != "":
		r.refuse(object.CodeMissingField, s.key.Child(project.ExtensionKey, "timezone"), "needs a schedule: add one")
	case !s.isScheduled():
	case settings.Schedule == "":
		r.refuse(object.CodeInvalidValue, key, `is empty: write one such as "0 3 * * *", `+
			"or give the service a profile, so that an empty schedule turns it off")
	case strings.Contains(settings.Schedule, "TZ="):
		r.refuse(object.CodeInvalidValue, key, "must not name a time zone: put that into x-mainstay.timezone")
	case len(s.pod.services) > 1:
		r.refuse(object.CodeConflict, key, "the service shares a network through network_mode, so it cannot start "+
			"and stop by itself: remove that, and connect by the service's name")
	case s.hasRoute || len(s.Ports) > 0:
		r.refuse(object.CodeConflict, key, "a scheduled service serves no requests: remove its host and its ports")
	case s.deploy().Mode == "global":
		r.refuse(object.CodeConflict, key, "a scheduled service runs on one node: remove deploy.mode")
	case len(yamltree.ListField(s.written, "depends_on")) > 0:
		r.note(object.CodeNoEffect, s.key.Child("depends_on"),
			"has no effect: a scheduled run starts on time, and waits for no other service")
	}
}

// cronJob returns the workload of a scheduled service. Its runs never overlap.
func (b workloadBuilder) cronJob(meta metav1.ObjectMeta) *batchv1.CronJob {
	settings := b.project.ServiceSettings(b.owner.Name)
	c := &batchv1.CronJob{ObjectMeta: meta}
	c.Spec.Schedule, c.Spec.ConcurrencyPolicy = withSundayAsZero(settings.Schedule), batchv1.ForbidConcurrent
	c.Spec.JobTemplate.Labels, c.Spec.JobTemplate.Spec = b.selector(b.owner), b.job(meta).Spec
	if settings.Timezone != "" {
		c.Spec.TimeZone = &settings.Timezone
	}
	if b.owner.GetScale() == 0 {
		c.Spec.Suspend = new(true)
		c.Spec.JobTemplate.Spec.Completions, c.Spec.JobTemplate.Spec.Parallelism = nil, nil // for `mainstay run`
	}
	return c
}

// untilSunday matches a day of the week, or a range of them with an optional step, that ends with 7.
var untilSunday = regexp.MustCompile(`^(?:([0-7])-)?7(?:/([1-7]))?$`)

// withSundayAsZero rewrites a schedule that has Sunday as 7. crontab accepts that, but a CronJob does not.
func withSundayAsZero(schedule string) string {
	fields := strings.Fields(schedule)
	if len(fields) != 5 || !slices.ContainsFunc(strings.Split(fields[4], ","), untilSunday.MatchString) {
		return schedule
	}
	var days []string
	for item := range strings.SplitSeq(fields[4], ",") {
		match := untilSunday.FindStringSubmatch(item)
		if match == nil {
			days = append(days, item)
			continue
		}
		first, _ := strconv.Atoi(cmp.Or(match[1], "7")) // both are digits
		step, _ := strconv.Atoi(cmp.Or(match[2], "1"))
		for day := first; day <= 7; day += step {
			days = append(days, strconv.Itoa(day%7))
		}
	}
	return strings.Join(append(fields[:4], strings.Join(days, ",")), " ")
}

// cronJobOrigins takes the origins of a Job's fields, and returns those of its CronJob.
func (s *service) cronJobOrigins(ofJob map[string]project.Key) map[string]project.Key {
	origins := map[string]project.Key{
		"spec.schedule": s.key.Child(project.ExtensionKey, "schedule"),
		"spec.timeZone": s.key.Child(project.ExtensionKey, "timezone"),
		"spec.suspend":  s.scaleKey(),
	}
	for field, key := range ofJob {
		origins["spec.jobTemplate."+field] = key
	}
	return origins
}
