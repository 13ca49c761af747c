package job

import (
	"cmp"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// source returns the Job's Source, or nil if Git does not declare the Job.
func (r *run) source() *object.Source {
	if metav1.GetControllerOfNoCopy(r.job) != nil {
		return nil
	}
	return tables.JobSource(r.tx, state.KeyOf(r.job))
}

// started reports whether the Job has ever been allowed to create Pods.
func (r *run) started() bool {
	s := &r.job.Status
	return s.StartTime != nil || s.Succeeded+s.Failed > 0 || r.verdict() != nil
}

// recall gives a new Job the final status of an earlier Job that did the same work, if there was one. That happens
// after a rebuild, and when a commit is taken back.
func (r *run) recall() bool {
	source := r.source()
	if source == nil || r.started() {
		return false
	}
	result := tables.ResultOf(r.tx, source)
	if result == nil {
		return false
	}
	r.job.Status = *result.Spec.JobStatus.DeepCopy()
	if !object.JobFinished(r.job) { // A failure is recorded before the last Pods have stopped.
		failed := *r.verdict()
		failed.Type = batchv1.JobFailed
		r.job.Status.Conditions = append(r.job.Status.Conditions, failed)
	}
	return true
}

// hold reports whether the Job has to wait before it starts, and says why in a condition.
func (r *run) hold() bool {
	why := ""
	if !r.started() && !r.suspended() && r.source() != nil {
		why = r.waitsFor()
	}
	if held := object.JobCondition(r.job, object.ReasonHeld); held != nil && held.Message == why {
		return true
	}
	isHeld := func(c batchv1.JobCondition) bool { return c.Type == object.ReasonHeld }
	r.job.Status.Conditions = slices.DeleteFunc(r.job.Status.Conditions, isHeld)
	if why != "" {
		r.setCondition(object.ReasonHeld, corev1.ConditionTrue, object.ReasonHeld, why)
	}
	return why != ""
}

func (r *run) waitsFor() string {
	for pod := range state.ListBy(r.tx, tables.UnfinishedJobPods, state.KeyOf(r.job).String()) {
		if !metav1.IsControlledBy(pod, r.job) {
			return "waits for Pod " + pod.Name + " of its previous run to stop"
		}
	}
	return podcontrol.Held(r.tx, r.job)
}

// askForLastLines makes a new Pod of a declared Job report the end of its log if it fails. The versions of its Secrets
// tell the API whether it knows the values that it has to hide in those lines.
func (r *run) askForLastLines(pod *corev1.Pod) {
	if r.source() == nil {
		return
	}
	_, pod.Annotations[tables.SecretsAnnotation] = tables.SecretsOf(r.tx, pod)
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			containers[i].TerminationMessagePolicy = corev1.TerminationMessageFallbackToLogsOnError
		}
	}
}

// concludeAndRecord is like conclude, and also records the result of a declared Job. It records a failure at once,
// because the Pods that explain it may be about to be deleted.
func (r *run) concludeAndRecord() {
	source := r.source()
	if source == nil || tables.ResultOf(r.tx, source) != nil {
		r.conclude()
		return
	}
	result := &object.JobResult{Spec: object.JobResultSpec{Job: r.job.Name, Run: source.Run(), Failure: r.explain()}}
	r.conclude()
	if result.Succeeded() && !object.JobFinished(r.job) {
		return
	}
	result.Namespace, result.Name = r.job.Namespace, object.JobResultName(r.job.Name, source.Run())
	result.Spec.FinishedAt = ptr.Deref(r.job.Status.CompletionTime, r.verdict().LastTransitionTime)
	result.Spec.JobStatus = *r.job.Status.DeepCopy()
	result.Spec.Nodes = podcontrol.Keepers(r.tx, result)
	r.tx.Create(result)
}

// explain says why the Job fails, or returns "" if it succeeds. There must be a verdict.
func (r *run) explain() string {
	verdict := r.verdict()
	if verdict.Type != batchv1.JobFailureTarget {
		return ""
	}
	if how := cmp.Or(r.interruption, podcontrol.LastFailure(r.tx, r.job)); how != "" {
		return how + " (" + verdict.Message + ")"
	}
	if len(r.active) == 0 {
		return verdict.Message
	}
	how := "Pod " + r.active[0].Name + " did not finish"
	if why := object.PodTrouble(r.active[0]).Why(); why != "" {
		how += ": " + object.OneLine(why)
	}
	return how + " (" + verdict.Message + ")"
}
