package kube

import (
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/batch"
	batchvalidation "k8s.io/kubernetes/pkg/apis/batch/validation"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// validateJobCreate validates a copy of the Job with the selector that the controller will generate.
func validateJobCreate(j *batch.Job) field.ErrorList {
	j = j.DeepCopy()
	if !ptr.Deref(j.Spec.ManualSelector, false) && j.Spec.Selector == nil {
		j.Spec.ManualSelector = ptr.To(true)
		j.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{batch.JobNameLabel: j.Name}}
		metav1.SetMetaDataLabel(&j.Spec.Template.ObjectMeta, batch.JobNameLabel, j.Name)
	}
	return batchvalidation.ValidateJob(j, batchvalidation.JobValidationOptions{
		PodValidationOptions:  pod.GetValidationOptionsFromPodTemplate(&j.Spec.Template, nil),
		RequirePrefixedLabels: true,
	})
}

// validateJobUpdate allows every change, because a plan replaces a Job whose immutable fields change.
func validateJobUpdate(j, _ *batch.Job) field.ErrorList { return validateJobCreate(j) }

func strictJob(j *batchv1.Job) field.ErrorList {
	errs := append(strictOrderedMeta(j, j.Annotations), strictOrder(j.Annotations)...)
	errs = append(errs, strictJobSpec(field.NewPath("spec"), j)...)
	return append(errs, strictTemplate(&j.Spec.Template)...)
}

func jobRow(r *row, j *batchv1.Job) {
	completions := fmt.Sprintf("%d/%d", j.Status.Succeeded, ptr.Deref(j.Spec.Completions, 1))
	if parallelism := ptr.Deref(j.Spec.Parallelism, 0); j.Spec.Completions == nil && parallelism > 1 {
		completions += fmt.Sprintf(" of %d", parallelism)
	}
	took := ""
	if j.Status.StartTime != nil {
		end := ptr.Deref(j.Status.CompletionTime, metav1.NewTime(time.Now()))
		took = duration.HumanDuration(end.Sub(j.Status.StartTime.Time))
	}
	r.name()
	r.text("Status", "Running, Suspended, Complete or Failed.", jobStatus(j))
	r.text("Completions", "Succeeded Pods, out of the required completions.", completions)
	r.text("Duration", "How long it has run.", took)
	r.age()
	r.containers(&j.Spec.Template)
	r.selector(metav1.FormatLabelSelector(j.Spec.Selector))
}

func jobStatus(j *batchv1.Job) string {
	if j.DeletionTimestamp != nil && !object.JobFinished(j) {
		return "Terminating"
	}
	for _, kind := range []batchv1.JobConditionType{
		batchv1.JobComplete,
		batchv1.JobFailed,
		batchv1.JobSuspended,
		batchv1.JobFailureTarget,
		batchv1.JobSuccessCriteriaMet,
	} {
		if object.JobCondition(j, kind) != nil {
			return string(kind)
		}
	}
	return "Running"
}
