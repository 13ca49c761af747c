package simulate

import (
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/releases"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxSimulatedCompletions limits how many completions of a Job are simulated after its first Pods. Each completion may
// take a scheduler pass, and more would show nothing new.
const maxSimulatedCompletions = 20

// jobOf returns the Job that owns a Pod, or nil.
func jobOf(r state.Reader, pod *corev1.Pod) *batchv1.Job {
	controller, _ := tables.Owners(r, pod)
	job, _ := controller.(*batchv1.Job)
	return job
}

// markSkippedHooks marks the Jobs that are written, but are not due in the phase of their release.
func markSkippedHooks(changes []plan.ObjectChange, activated state.Reader) {
	for i := range changes {
		c := &changes[i]
		if c.Kind == "Job" && c.Action != plan.Delete {
			c.Skipped = releases.SkipReason(activated, state.Key{Namespace: c.Namespace, Name: c.Name}) != ""
		}
	}
}

// completeJobPod marks a Job's Pod as succeeded.
func completeJobPod(tx *state.Txn, pod *corev1.Pod) {
	skipCompletions(tx, jobOf(tx, pod))
	done := pod.DeepCopy()
	done.Status.Phase = corev1.PodSucceeded
	setCondition(&done.Status, corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionFalse})
	tx.SetStatus(done)
}

// skipCompletions fast-forwards a Job that has many completions left: every completion that has no Pod yet counts as
// succeeded.
func skipCompletions(tx *state.Txn, job *batchv1.Job) {
	completions := ptr.Deref(job.Spec.Completions, 0)
	started := job.Status.Succeeded + job.Status.Active
	if completions-started <= maxSimulatedCompletions {
		return
	}
	updated := job.DeepCopy()
	updated.Status.Succeeded += completions - started
	if ptr.Deref(job.Spec.CompletionMode, "") == batchv1.IndexedCompletion {
		// The lowest indexes stand in for the indexes that have an active Pod.
		updated.Status.CompletedIndexes = fmt.Sprintf("%d-%d", job.Status.Active, completions-1)
	}
	tx.SetStatus(updated)
}
