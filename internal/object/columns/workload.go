package columns

import (
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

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

func daemonSetRow(r *row, d *appsv1.DaemonSet) {
	s := &d.Status
	r.name()
	r.integer("Desired", "Nodes that should run its Pod.", int64(s.DesiredNumberScheduled))
	r.integer("Current", "Eligible nodes that are running its Pod.", int64(s.CurrentNumberScheduled))
	r.integer("Ready", "Nodes on which its Pod is ready.", int64(s.NumberReady))
	r.integer("Up-to-date", "Nodes whose Pod has the newest template.", int64(s.UpdatedNumberScheduled))
	r.integer("Available", "Nodes on which its Pod has been ready for long enough.", int64(s.NumberAvailable))
	r.text("Node Selector", "The labels that a node must have.", labels.FormatLabels(d.Spec.Template.Spec.NodeSelector))
	r.age()
	r.containers(&d.Spec.Template)
	r.selector(metav1.FormatLabelSelector(d.Spec.Selector))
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

func podTemplateRow(r *row, t *corev1.PodTemplate) {
	names, images := containerCells(&t.Template)
	r.name()
	r.text("Containers", "The containers of the template.", names)
	r.text("Images", "Their images, in the same order.", images)
	r.text("Pod Labels", "The labels of the template.", labels.FormatLabels(t.Template.Labels))
}

func replicationControllerRow(r *row, rc *corev1.ReplicationController) {
	r.name()
	r.integer("Desired", "The desired number of Pods.", int64(ptr.Deref(rc.Spec.Replicas, 0)))
	r.integer("Current", "The current number of Pods.", int64(rc.Status.Replicas))
	r.integer("Ready", "The number of ready Pods.", int64(rc.Status.ReadyReplicas))
	r.age()
	r.containers(object.KindOf(rc).Workload.Template(rc))
	r.selector(labels.FormatLabels(rc.Spec.Selector))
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
