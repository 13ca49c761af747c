package object

import (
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
