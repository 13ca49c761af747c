package cronjob

import (
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// deleteBlockedJobs deletes Jobs that have an outdated template and cannot start. They would never finish, and nobody
// can delete them by hand. rerun is true if the Job of the last scheduled run was deleted before it did any work. That
// run must then be repeated.
func (r *cronJobSync) deleteBlockedJobs() (rerun bool) {
	for _, job := range r.activeJobs() {
		pods := slices.Collect(state.ListBy(r.tx, tables.PodsByOwner, string(job.UID)))
		if !r.cannotStart(job, pods) || !r.hasOldTemplate(job, pods) {
			continue
		}
		for _, pod := range pods {
			r.tx.Require(pod) // Conflict if the node concurrently reports that the Pod has started.
		}
		r.recordUnfinished(job, cronspec.RunAbandoned)
		r.tx.Delete(job)
		const format = "Deleted job %s: it cannot start, and the template has changed"
		r.events().Normal("SuccessfulDelete", fmt.Sprintf(format, job.Name))
		last := r.cron.Status.LastScheduleTime
		if last != nil && job.Name == object.CronRunName(r.cron.Name, last.Time) {
			rerun = job.Status.Succeeded == 0 && !slices.ContainsFunc(pods, appContainerRan)
		}
	}
	return rerun
}

// cannotStart reports whether none of a Job's Pods is running, and none will start without intervention.
func (r *cronJobSync) cannotStart(job *batchv1.Job, pods []*corev1.Pod) bool {
	unfinished := slices.DeleteFunc(slices.Clone(pods), podstatus.PodFinished)
	if len(unfinished) == 0 {
		return ptr.Deref(job.Spec.Suspend, false) || ptr.Deref(job.Spec.Parallelism, 1) == 0
	}
	return !slices.ContainsFunc(unfinished, func(pod *corev1.Pod) bool { return !r.podBlocked(pod) })
}

// podBlocked reports whether a Pod runs nothing but sidecars, and is unlikely to get further. The status of a Pod on an
// unreachable node proves nothing. A crash-looping Pod is not blocked either: it does run, and backoffLimit eventually
// stops it.
func (r *cronJobSync) podBlocked(pod *corev1.Pod) bool {
	if node, ok := state.Get[*corev1.Node](r.tx, state.Key{Name: pod.Spec.NodeName}); ok && !object.NodeReady(node) {
		return false
	}
	waiting := pod.Status.Phase == corev1.PodPending
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if !isSidecar(pod, c.Name) && (c.State.Running != nil || podproblem.IsCrashing(&c)) {
			return false
		}
		waiting = waiting || c.State.Waiting != nil
	}
	stuck, _ := podcontrol.Stuck(pod, r.now) // startIfDue runs again within clockCheckInterval.
	return waiting && stuck
}

func isSidecar(pod *corev1.Pod, name string) bool {
	return slices.ContainsFunc(pod.Spec.InitContainers, func(c corev1.Container) bool {
		return c.Name == name && podstatus.IsSidecar(&c)
	})
}

// appContainerRan reports whether an app container of the Pod has run.
func appContainerRan(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.State.Terminated != nil || c.LastTerminationState.Terminated != nil
	})
}

// hasOldTemplate reports whether a Job was created from a template other than the CronJob's current one. A Job that was
// restored after a rebuild always has the newest template, so its Pods are compared instead.
func (r *cronJobSync) hasOldTemplate(job *batchv1.Job, pods []*corev1.Pod) bool {
	newest := r.newJob(time.Time{})
	if !apiequality.Semantic.DeepEqual(withoutGenerated(job), withoutGenerated(newest)) {
		return true
	}
	want := comparableSpec(podcontrol.FromTemplate(&newest.Spec.Template, newest))
	return slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
		adopted := pod.CreationTimestamp.Before(&r.cron.CreationTimestamp)
		return adopted && !apiequality.Semantic.DeepEqual(comparableSpec(admission.Undo(pod)), want)
	})
}

// withoutGenerated returns a Job's spec without the selector and labels that the Job controller generates.
func withoutGenerated(job *batchv1.Job) *batchv1.JobSpec {
	spec := job.Spec.DeepCopy()
	for key := range object.GeneratedJobLabels(job) {
		delete(spec.Template.Labels, key)
		spec.Selector = nil
	}
	return spec
}

// comparableSpec returns a Pod's spec without the fields that differ between the Pods of one Job.
func comparableSpec(pod *corev1.Pod) *corev1.PodSpec {
	spec := pod.Spec.DeepCopy()
	spec.NodeName, spec.Hostname = "", ""
	spec.EphemeralContainers = nil
	for c := range podspec.Containers(spec) {
		c.Env = slices.DeleteFunc(c.Env, func(v corev1.EnvVar) bool { return v.Name == "JOB_COMPLETION_INDEX" })
	}
	return spec
}
