package job

import (
	"cmp"
	"slices"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
)

// finishedKept is how many finished Pods a Job keeps. It is large because they are the only record of the Job's
// progress that survives the loss of the store.
const finishedKept = 10_000

// count adds the Pods that have ended to the status, and sorts all Pods into active, terminating and finished ones.
func (r *run) count(pods []*corev1.Pod) {
	var ended []*corev1.Pod
	for _, pod := range pods {
		if object.Uncounted(pod) && r.hasEnded(pod) {
			ended = append(ended, pod)
		} else {
			r.classify(pod)
		}
	}
	slices.SortStableFunc(ended, olderFirst) // A success resets the back-off, so the order matters.
	for _, pod := range ended {
		if pod.Status.Phase == corev1.PodSucceeded {
			r.countSuccess(pod)
		} else {
			r.countFailure(pod)
		}
		if pod = untrack(r.tx, pod); pod != nil {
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

// hasEnded reports whether a Pod can be counted. A terminating Pod counts as failed at once, unless the Job waits for
// its outcome.
func (r *run) hasEnded(pod *corev1.Pod) bool {
	return object.PodFinished(pod) || pod.DeletionTimestamp != nil && !r.awaitsTerminating()
}

func (r *run) awaitsTerminating() bool {
	return r.job.Spec.PodFailurePolicy != nil || ptr.Deref(r.job.Spec.PodReplacementPolicy, "") == batchv1.Failed
}

func (r *run) classify(pod *corev1.Pod) {
	switch {
	case podcontrol.Active(pod):
		r.active = append(r.active, pod)
	case !object.PodFinished(pod):
		r.terminating = append(r.terminating, pod)
	case pod.DeletionTimestamp == nil:
		r.finished = append(r.finished, pod)
	}
}

func (r *run) countSuccess(pod *corev1.Pod) {
	r.backoff.Streak = failures{}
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

func (r *run) countFailure(pod *corev1.Pod) {
	action, why := judge(r.job.Spec.PodFailurePolicy, pod)
	if action != batchv1.PodFailurePolicyActionIgnore {
		r.job.Status.Failed++
		r.interruption = podcontrol.Interruption(pod)
	}
	if action == batchv1.PodFailurePolicyActionFailJob {
		r.fatal = cmp.Or(r.fatal, why)
	}
	limit := r.job.Spec.BackoffLimitPerIndex
	if limit == nil {
		r.backoff.Streak.add(action, r.now)
		return
	}
	index, ok := r.indexOf(pod)
	if !ok || r.settled(index) {
		return
	}
	if r.backoff.addForIndex(index, pod, action, r.now) > *limit || action == batchv1.PodFailurePolicyActionFailIndex {
		r.failed.add(index)
		delete(r.backoff.Indexes, index)
	}
}

// indexOf returns a Pod's completion index. ok is false if it has none that the Job needs.
func (r *run) indexOf(pod *corev1.Pod) (index int, ok bool) {
	index, err := strconv.Atoi(pod.Annotations[batchv1.JobCompletionIndexAnnotation])
	return index, err == nil && index >= 0 && index < int(ptr.Deref(r.job.Spec.Completions, 0))
}

// settled reports whether an index has succeeded, or has failed for good.
func (r *run) settled(index int) bool { return r.succeeded.has(index) || r.failed.has(index) }

// prune deletes the oldest finished Pods beyond finishedKept.
func (r *run) prune() {
	if len(r.finished) <= finishedKept {
		return
	}
	slices.SortStableFunc(r.finished, olderFirst)
	for _, pod := range r.finished[:len(r.finished)-finishedKept] {
		podcontrol.Delete(r.tx, pod, r.now)
	}
}

func olderFirst(a, b *corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) }
