package kube

import (
	"fmt"
	"maps"
	"strings"
	"time"
	_ "time/tzdata" // so that time zones work on machines that have no database of them

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/batch"
	batchvalidation "k8s.io/kubernetes/pkg/apis/batch/validation"
	"k8s.io/kubernetes/pkg/util/parsers"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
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

// Schedule parses a CronJob's schedule. The default time zone is UTC, so that all servers agree.
func Schedule(c *batchv1.CronJob) (cron.Schedule, error) {
	zone := ptr.Deref(c.Spec.TimeZone, "UTC")
	return parsers.ParseCronScheduleWithPanicRecovery("TZ=" + zone + " " + c.Spec.Schedule)
}

// strictSchedule rejects intervals under a minute. Job names contain only the minute of the run, so most runs would be
// dropped.
func strictSchedule(c *batchv1.CronJob) field.ErrorList {
	schedule, _ := Schedule(c) // Kubernetes' validation reports errors.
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

func cronJobRow(r *row, c *batchv1.CronJob) {
	last, suspend := "<none>", "<unset>"
	if c.Status.LastScheduleTime != nil {
		last = age(*c.Status.LastScheduleTime)
	}
	if c.Spec.Suspend != nil {
		suspend = map[bool]string{true: "True", false: "False"}[*c.Spec.Suspend]
	}
	r.name()
	r.text("Schedule", "The schedule, in cron format.", c.Spec.Schedule)
	r.text("Timezone", "The time zone of the schedule.", ptr.Deref(c.Spec.TimeZone, "<none>"))
	r.boolean("Suspend", "Whether new runs are suspended.", suspend)
	r.integer("Active", "Jobs that are running.", int64(len(c.Status.Active)))
	r.text("Last Schedule", "Time since the last run was due.", last)
	r.age()
	r.containers(&c.Spec.JobTemplate.Spec.Template)
	r.selector(metav1.FormatLabelSelector(c.Spec.JobTemplate.Spec.Selector))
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
