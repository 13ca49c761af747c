package object

import (
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

var jobWorkload = &Workload{
	Makes:    core("Pod"),
	PodSpec:  "spec.template.spec",
	Template: func(obj Object) *corev1.PodTemplateSpec { return &obj.(*batchv1.Job).Spec.Template },
	Selector: func(obj Object) *metav1.LabelSelector { return obj.(*batchv1.Job).Spec.Selector },
	Rollout:  jobRollout,
	Newest:   func(Object, Object, *corev1.Pod) bool { return true }, // its template never changes
}

func jobRollout(obj Object) Rollout {
	j := obj.(*batchv1.Job)
	r := Rollout{
		Wanted:   ptr.Deref(j.Spec.Parallelism, 1),
		Pods:     j.Status.Active,
		Ready:    ptr.Deref(j.Status.Ready, 0),
		Observed: j.Status.StartTime != nil || len(j.Status.Conditions) > 0,
		Paused:   ptr.Deref(j.Spec.Suspend, false),
	}
	r.Available = r.Ready
	r.Done = r.Paused || JobCondition(j, batchv1.JobComplete) != nil
	if failed := JobCondition(j, batchv1.JobFailed); failed != nil {
		r.Failed = failed.Message
	}
	return r
}

// JobCondition returns the Job's condition of the given type if it is true, and otherwise nil.
func JobCondition(j *batchv1.Job, kind batchv1.JobConditionType) *batchv1.JobCondition {
	for i := range j.Status.Conditions {
		if c := &j.Status.Conditions[i]; c.Type == kind && c.Status == corev1.ConditionTrue {
			return c
		}
	}
	return nil
}

// JobFinished reports whether the Job has succeeded or failed.
func JobFinished(j *batchv1.Job) bool {
	return JobCondition(j, batchv1.JobComplete) != nil || JobCondition(j, batchv1.JobFailed) != nil
}
