package job

import (
	"cmp"
	"slices"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/jobbackoff"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// maxFinishedPods is how many finished Pods a Job keeps. It is large because these Pods are the only record of the
// Job's progress that survives the loss of the store.
const maxFinishedPods = 10_000

// countPods adds the Pods that have finished to the status, and sorts all Pods into active, terminating and finished
// ones.
func (r *jobSync) countPods(pods []*corev1.Pod) {
	var countable []*corev1.Pod
	for _, pod := range pods {
		if object.HasJobTrackingFinalizer(pod) && r.isCountable(pod) {
			countable = append(countable, pod)
		} else {
			r.classify(pod)
		}
	}
	slices.SortStableFunc(countable, olderFirst) // A success resets the backoff, so the order matters.
	for _, pod := range countable {
		if pod.Status.Phase == corev1.PodSucceeded {
			r.countSuccess(pod)
		} else {
			r.countFailure(pod)
		}
		pod = removeTrackingFinalizer(r.tx, pod)
		if pod != nil {
			r.classify(pod)
		}
	}
	if r.indexed() {
		r.job.Status.Succeeded = int32(r.succeeded.count())
		r.job.Status.CompletedIndexes = r.succeeded.String()
	}
	if r.job.Spec.BackoffLimitPerIndex != nil {
		r.job.Status.FailedIndexes = new(r.failed.String())
	}
}

// isCountable reports whether a Pod can be counted. A terminating Pod counts as failed immediately, unless the Job
// waits for its outcome.
func (r *jobSync) isCountable(pod *corev1.Pod) bool {
	return podstatus.PodFinished(pod) || pod.DeletionTimestamp != nil && !r.awaitsTerminating()
}

func (r *jobSync) awaitsTerminating() bool {
	return r.job.Spec.PodFailurePolicy != nil || ptr.Deref(r.job.Spec.PodReplacementPolicy, "") == batchv1.Failed
}

func (r *jobSync) classify(pod *corev1.Pod) {
	switch {
	case podcontrol.Active(pod):
		r.active = append(r.active, pod)
	case !podstatus.PodFinished(pod):
		r.terminating = append(r.terminating, pod)
	case pod.DeletionTimestamp == nil:
		r.finished = append(r.finished, pod)
	}
}

func (r *jobSync) countSuccess(pod *corev1.Pod) {
	r.backoff.Streak = jobbackoff.Failures{}
	if !r.indexed() {
		r.job.Status.Succeeded++
		return
	}
	if index, ok := r.indexOf(pod); ok {
		r.succeeded.add(index)
		r.failed.remove(index) // possible after a rebuild, if the index ran on two nodes
		delete(r.backoff.Indexes, index)
	}
}

func (r *jobSync) countFailure(pod *corev1.Pod) {
	action, why := matchPodFailurePolicy(r.job.Spec.PodFailurePolicy, pod)
	if action != batchv1.PodFailurePolicyActionIgnore {
		r.job.Status.Failed++
		r.interruption = podcontrol.InterruptionMessage(pod)
	}
	if action == batchv1.PodFailurePolicyActionFailJob {
		r.podFailureMessage = cmp.Or(r.podFailureMessage, why)
	}
	limit := r.job.Spec.BackoffLimitPerIndex
	if limit == nil {
		r.backoff.Streak.Add(action, r.now)
		return
	}
	index, ok := r.indexOf(pod)
	if !ok || r.indexFinished(index) {
		return
	}
	if r.backoff.AddForIndex(index, pod, action, r.now) > *limit || action == batchv1.PodFailurePolicyActionFailIndex {
		r.failed.add(index)
		delete(r.backoff.Indexes, index)
	}
}

// indexOf returns a Pod's completion index. ok is false if it has no index, or the index is out of range.
func (r *jobSync) indexOf(pod *corev1.Pod) (index int, ok bool) {
	index, err := strconv.Atoi(pod.Annotations[batchv1.JobCompletionIndexAnnotation])
	return index, err == nil && index >= 0 && index < int(ptr.Deref(r.job.Spec.Completions, 0))
}

// indexFinished reports whether an index has succeeded, or has failed permanently.
func (r *jobSync) indexFinished(index int) bool { return r.succeeded.has(index) || r.failed.has(index) }

// pruneFinishedPods deletes the oldest finished Pods beyond maxFinishedPods.
func (r *jobSync) pruneFinishedPods() {
	if len(r.finished) <= maxFinishedPods {
		return
	}
	slices.SortStableFunc(r.finished, olderFirst)
	for _, pod := range r.finished[:len(r.finished)-maxFinishedPods] {
		podcontrol.Delete(r.tx, pod, r.now)
	}
}

func olderFirst(a, b *corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) }
