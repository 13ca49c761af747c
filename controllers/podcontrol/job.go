package podcontrol

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// JobOf returns the Job that adopts a Pod without a controller. Jobs also adopt finished Pods, because these prove that
// work is done. They never adopt Pods that were created from a different spec.
func JobOf(r state.Reader, pod *corev1.Pod) (*batchv1.Job, bool) {
	job, ok := state.Get[*batchv1.Job](r, JobKeyOf(pod))
	return job, ok && pod.DeletionTimestamp == nil &&
		Selects(object.KindOf(job).Workload.Selector(job), pod.Labels) &&
		pod.Labels[object.JobHashLabel] == object.JobHash(job)
}

// CronJobOf returns the CronJob that will restore an orphaned Pod's missing Job.
func CronJobOf(r state.Reader, pod *corev1.Pod) (*batchv1.CronJob, bool) {
	job := pod.Annotations[object.JobAnnotation]
	name, _, ok := object.SplitCronRun(job)
	if !ok || pod.DeletionTimestamp != nil || pod.Labels[object.JobHashLabel] != object.CronRunHash(job) {
		return nil, false
	}
	if _, exists := state.Get[*batchv1.Job](r, state.Key{Namespace: pod.Namespace, Name: job}); exists {
		return nil, false
	}
	return state.Get[*batchv1.CronJob](r, state.Key{Namespace: pod.Namespace, Name: name})
}

// MustFinish reports whether a Pod runs on although a commit or a rollback has replaced its Job (P18). It may be
// halfway through a migration. It stops if it crashes, because no Job counts its retries any more.
func MustFinish(r state.Reader, pod *corev1.Pod) bool {
	if !object.IsJobPod(pod) || !Active(pod) || !HasBegun(pod) && !isAboutToBegin(pod) {
		return false
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if podproblem.IsCrashing(&c) {
			return false
		}
	}
	return tables.JobSource(r, JobKeyOf(pod)) != nil || IsRolledBackRun(r, pod) || hasRenamedJob(r, pod)
}

// JobKeyOf returns the key of the Job that created a Pod.
func JobKeyOf(pod *corev1.Pod) state.Key {
	return state.Key{Namespace: pod.Namespace, Name: pod.Annotations[object.JobAnnotation]}
}

// IsRemovedRun reports whether Git declared a Pod's Job, and no longer does.
func IsRemovedRun(r state.Reader, pod *corev1.Pod) bool {
	return tables.IsOfDeclaredJob(pod) && tables.JobSource(r, JobKeyOf(pod)) == nil
}

// MayBeRenamed reports whether a Job that has yet to start may be the removed Job of a Pod under a new name. Many teams
// put the version in the name of a migration.
func MayBeRenamed(r state.Reader, job *batchv1.Job, pod *corev1.Pod) bool {
	willStart := job.Status.StartTime == nil && !ptr.Deref(job.Spec.Suspend, false)
	isOlder := job.CreationTimestamp.Before(&pod.CreationTimestamp)
	return willStart && !isOlder && IsRemovedRun(r, pod) && tables.JobSource(r, state.KeyOf(job)) != nil
}

func hasRenamedJob(r state.Reader, pod *corev1.Pod) bool {
	for job := range state.List[*batchv1.Job](r, pod.Namespace) {
		if MayBeRenamed(r, job, pod) {
			return true
		}
	}
	return false
}

// IsRolledBackRun reports whether a Pod without a Job belongs to a commit that has been rolled back. The next commit
// will probably declare the same Job, which then adopts the Pod.
func IsRolledBackRun(r state.Reader, pod *corev1.Pod) bool {
	return tables.IsOfDeclaredJob(pod) && tables.RevisionIn(r, pod.Namespace).IsRestored()
}

// HasBegun reports whether a Job's Pod has started its work, which may be in an init container.
func HasBegun(pod *corev1.Pod) bool {
	isRunning := func(c corev1.ContainerStatus) bool { return c.State.Running != nil }
	return pod.Status.Phase == corev1.PodRunning || slices.ContainsFunc(pod.Status.InitContainerStatuses, isRunning)
}

// isAboutToBegin reports whether a Pod's node has named nothing that keeps it from starting. It may have begun, because
// its status lags behind.
func isAboutToBegin(pod *corev1.Pod) bool {
	hasObstacle := func(c corev1.ContainerStatus) bool {
		return c.State.Waiting != nil && c.State.Waiting.Message != ""
	}
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	isStarting := pod.Spec.NodeName != "" && podproblem.DiagnosePod(pod).Severity == podproblem.Starting
	return isStarting && !slices.ContainsFunc(statuses, hasObstacle)
}
