package kube

import (
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/batch"
	batchvalidation "k8s.io/kubernetes/pkg/apis/batch/validation"
	"k8s.io/utils/ptr"
)

func createCronJob(c *batch.CronJob) field.ErrorList {
	opts := pod.GetValidationOptionsFromPodTemplate(&c.Spec.JobTemplate.Spec.Template, nil)
	return batchvalidation.ValidateCronJobCreate(c, opts)
}

func updateCronJob(c, old *batch.CronJob) field.ErrorList {
	template, before := &c.Spec.JobTemplate.Spec.Template, &old.Spec.JobTemplate.Spec.Template
	return batchvalidation.ValidateCronJobUpdate(c, old, pod.GetValidationOptionsFromPodTemplate(template, before))
}

func strictCronJob(c *batchv1.CronJob) field.ErrorList {
	job, at := &c.Spec.JobTemplate, field.NewPath("spec", "jobTemplate")
	errs := append(strictMeta(c), reservedKeys(at.Child("metadata"), job.Labels, job.Annotations)...)
	return append(errs, strictTemplateAt(at.Child("spec", "template"), &job.Spec.Template)...)
}

var cronJobPrinter = columns(cronJobCells,
	nameColumn,
	text("Schedule", "When it runs, in cron's format."),
	text("Timezone", "The time zone of the schedule."),
	boolean("Suspend", "Whether new runs are held back."),
	number("Active", "Jobs that are running."),
	text("Last Schedule", "Time since the last run was due."),
	ageColumn, containersColumn, imagesColumn, selectorColumn)

func cronJobCells(c *batchv1.CronJob) []any {
	last, suspend := "<none>", "<unset>"
	if c.Status.LastScheduleTime != nil {
		last = age(*c.Status.LastScheduleTime)
	}
	if c.Spec.Suspend != nil {
		suspend = map[bool]string{true: "True", false: "False"}[*c.Spec.Suspend]
	}
	names, images := containerCells(&c.Spec.JobTemplate.Spec.Template)
	return []any{
		c.Name,
		c.Spec.Schedule,
		ptr.Deref(c.Spec.TimeZone, "<none>"),
		suspend,
		int64(len(c.Status.Active)),
		last,
		age(c.CreationTimestamp),
		names,
		images,
		metav1.FormatLabelSelector(c.Spec.JobTemplate.Spec.Selector),
	}
}
