package kube

import (
	"fmt"
	"maps"
	"strings"
	"time"
	_ "time/tzdata" // so that time zones work on machines that have no database of them

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/batch"
	batchvalidation "k8s.io/kubernetes/pkg/apis/batch/validation"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
)

func validateCronJobCreate(c *batch.CronJob) field.ErrorList {
	opts := pod.GetValidationOptionsFromPodTemplate(&c.Spec.JobTemplate.Spec.Template, nil)
	return batchvalidation.ValidateCronJobCreate(c, opts)
}

func validateCronJobUpdate(c, old *batch.CronJob) field.ErrorList {
	template, before := &c.Spec.JobTemplate.Spec.Template, &old.Spec.JobTemplate.Spec.Template
	return batchvalidation.ValidateCronJobUpdate(c, old, pod.GetValidationOptionsFromPodTemplate(template, before))
}

func strictCronJob(c *batchv1.CronJob) field.ErrorList {
	job, at := &c.Spec.JobTemplate, field.NewPath("spec", "jobTemplate")
	errs := append(strictCronJobMeta(c), validateReservedKeys(at.Child("metadata"), job.Labels, job.Annotations)...)
	errs = append(errs, strictJobSpec(at.Child("spec"), &batchv1.Job{Spec: job.Spec})...)
	errs = append(errs, strictSchedule(c)...)
	errs = append(errs, strictHostnames(c)...)
	return append(errs, strictTemplateAt(at.Child("spec", "template"), &job.Spec.Template)...)
}

// strictCronJobMeta is like strictMeta, but allows requests for manual runs.
func strictCronJobMeta(c *batchv1.CronJob) field.ErrorList {
	const key = object.RunRequestedAnnotation
	metadata := field.NewPath("metadata")
	annotations := maps.Clone(c.Annotations)
	delete(annotations, key)
	errs := validateReservedKeys(metadata, c.Labels, annotations)
	if value, set := c.Annotations[key]; set {
		if _, err := object.ParseRunRequests(value); err != nil {
			detail := err.Error() + ": `mainstay run` writes it"
			errs = append(errs, field.Invalid(metadata.Child("annotations").Key(key), value, detail))
		}
	}
	return errs
}

// strictSchedule rejects intervals under a minute. Job names contain only the minute of the run, so most runs would be
// dropped.
func strictSchedule(c *batchv1.CronJob) field.ErrorList {
	schedule, _ := cronspec.Schedule(c) // Kubernetes' validation reports errors.
	if every, ok := schedule.(cron.ConstantDelaySchedule); ok && every.Delay < time.Minute {
		const detail = "a CronJob runs at most once a minute: use a longer interval"
		return field.ErrorList{field.Invalid(field.NewPath("spec", "schedule"), c.Spec.Schedule, detail)}
	}
	return nil
}

// strictHostnames rejects a CronJob name that would give the Pods of an Indexed Job invalid hostnames.
func strictHostnames(c *batchv1.CronJob) field.ErrorList {
	spec := &c.Spec.JobTemplate.Spec
	if ptr.Deref(spec.CompletionMode, "") != batchv1.IndexedCompletion {
		return nil
	}
	const anyRun = 2_000_000_000 // Unix seconds; the names of all runs until the year 2160 are equally long
	job := object.CronRunName(c.Name, time.Unix(anyRun, 0))
	if _, requested := c.Annotations[object.RunRequestedAnnotation]; requested {
		job = object.ManualRunName(c.Name, time.Unix(anyRun, 0))
	}
	longest := fmt.Sprintf("%s-%d", job, max(ptr.Deref(spec.Completions, 1)-1, 0))
	if problems := validation.IsDNS1123Label(longest); len(problems) > 0 {
		detail := fmt.Sprintf("would give Pods invalid hostnames such as %s: %s", longest, strings.Join(problems, "; "))
		return field.ErrorList{field.Invalid(field.NewPath("metadata", "name"), c.Name, detail)}
	}
	return nil
}
