package object

import (
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

var cronJobWorkload = &Workload{
	ChildKind: batch.WithKind("Job"),
	PodSpec:   "spec.jobTemplate.spec.template.spec",
	Template: func(obj Object) *corev1.PodTemplateSpec {
		return &obj.(*batchv1.CronJob).Spec.JobTemplate.Spec.Template
	},
	Selector:   func(Object) *metav1.LabelSelector { return nil }, // its Jobs are found only by owner references
	Rollout:    cronJobRollout,
	IsUpToDate: func(Object, Object, *corev1.Pod) bool { return true }, // a run keeps the template that it began with
}

// cronJobRollout is always done: a commit does not wait for the next run.
func cronJobRollout(obj Object) Rollout {
	return Rollout{Observed: true, Done: true, Paused: ptr.Deref(obj.(*batchv1.CronJob).Spec.Suspend, false)}
}

// CronRunName returns the name of the Job that a CronJob starts for a scheduled time. As in Kubernetes, it ends in the
// minutes since 1970.
func CronRunName(cronJob string, scheduled time.Time) string {
	return cronJob + "-" + strconv.FormatInt(scheduled.Unix()/60, 10)
}

// SplitCronRun is the inverse of CronRunName and of ManualRunName.
func SplitCronRun(job string) (cronJob string, scheduled time.Time, ok bool) {
	dash := strings.LastIndexByte(job, '-')
	seconds, err := strconv.ParseInt(job[dash+1:], 10, 64)
	if dash < 1 || err != nil || seconds > maxManualRun {
		return "", time.Time{}, false
	}
	if seconds < minManualRun { // a scheduled run has minutes
		seconds *= 60
	}
	return job[:dash], time.Unix(seconds, 0).UTC(), true
}

// rescheduledAnnotation of a CronJob holds when a commit last changed its schedule or its time zone.
const rescheduledAnnotation = "mainstay.dev/rescheduled"

// RescheduledLevel is the minimum storage format level at which rescheduledAnnotation is written. Older servers would
// reject every later change of the CronJob.
const RescheduledLevel = 6

// SameSchedule reports whether two CronJobs have the same schedule and time zone.
func SameSchedule(a, b *batchv1.CronJob) bool {
	return a.Spec.Schedule == b.Spec.Schedule && ptr.Deref(a.Spec.TimeZone, "UTC") == ptr.Deref(b.Spec.TimeZone, "UTC")
}

// Rescheduled returns a shallow copy of the CronJob, annotated with now as the time at which its schedule changed.
func Rescheduled(c *batchv1.CronJob, now time.Time) *batchv1.CronJob {
	return WithAnnotation(c, rescheduledAnnotation, now.UTC().Format(time.RFC3339))
}

// RescheduledAt returns the time that Rescheduled has recorded, or the zero time.
func RescheduledAt(c *batchv1.CronJob) time.Time {
	at, _ := time.Parse(time.RFC3339, c.Annotations[rescheduledAnnotation]) // zero if there is none
	return at
}
