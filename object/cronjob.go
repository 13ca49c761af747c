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
	Makes:   batch("Job"),
	PodSpec: "spec.jobTemplate.spec.template.spec",
	Template: func(obj Object) *corev1.PodTemplateSpec {
		return &obj.(*batchv1.CronJob).Spec.JobTemplate.Spec.Template
	},
	Selector: func(Object) *metav1.LabelSelector { return nil }, // only owner references lead to its Jobs
	Rollout:  cronJobRollout,
	Newest:   func(Object, Object, *corev1.Pod) bool { return true }, // a run keeps the template that it began with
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

// SplitCronRun is the inverse of CronRunName.
func SplitCronRun(job string) (cronJob string, scheduled time.Time, ok bool) {
	dash := strings.LastIndexByte(job, '-')
	minutes, err := strconv.ParseInt(job[dash+1:], 10, 32)
	if dash < 1 || err != nil {
		return "", time.Time{}, false
	}
	return job[:dash], time.Unix(minutes*60, 0).UTC(), true
}
