package simulate

import (
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// completionsLeft is the most completions of a Job that are simulated after its first Pods. Each may take a turn of the
// scheduler, and further ones would show nothing new.
const completionsLeft = 20

// jobOf returns the Job that owns a Pod, or nil.
func jobOf(r state.Reader, pod *corev1.Pod) *batchv1.Job {
	maker, _ := tables.Owners(r, pod)
	job, _ := maker.(*batchv1.Job)
	return job
}

// succeed lets the Pod of a Job succeed.
func succeed(tx *state.Txn, pod *corev1.Pod) {
	skipAhead(tx, jobOf(tx, pod))
	done := pod.DeepCopy()
	done.Status.Phase = corev1.PodSucceeded
	setCondition(&done.Status, corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionFalse})
	tx.SetStatus(done)
}

// skipAhead credits a Job that has many completions left with all those that have no Pod yet.
func skipAhead(tx *state.Txn, job *batchv1.Job) {
	completions := ptr.Deref(job.Spec.Completions, 0)
	begun := job.Status.Succeeded + job.Status.Active
	if completions-begun <= completionsLeft {
		return
	}
	ahead := job.DeepCopy()
	ahead.Status.Succeeded += completions - begun
	if ptr.Deref(job.Spec.CompletionMode, "") == batchv1.IndexedCompletion {
		// The lowest indexes stand in for those that have a Pod now.
		ahead.Status.CompletedIndexes = fmt.Sprintf("%d-%d", job.Status.Active, completions-1)
	}
	tx.SetStatus(ahead)
}
