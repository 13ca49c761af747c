package job

import (
	"cmp"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/releases"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// source returns the Job's Source, or nil if Git does not declare the Job.
func (r *jobSync) source() *object.Source {
	if metav1.GetControllerOfNoCopy(r.job) != nil {
		return nil
	}
	return tables.JobSource(r.tx, state.KeyOf(r.job))
}

// started reports whether the Job has ever been allowed to create Pods.
func (r *jobSync) started() bool {
	s := &r.job.Status
	return s.StartTime != nil || s.Succeeded+s.Failed > 0 || r.interimCondition() != nil
}

// restoreResult gives a new Job the final status of an earlier Job that did the same work, if there was one. That
// happens after a rebuild, and when a commit is rolled back.
func (r *jobSync) restoreResult() bool {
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
		failed := *r.interimCondition()
		failed.Type = batchv1.JobFailed
		r.job.Status.Conditions = append(r.job.Status.Conditions, failed)
	}
	return true
}

// reasonSkipped is the reason of a hook that has completed without a Pod.
const reasonSkipped = "Skipped"

// skipHook completes a hook that must not run in this phase of its release, and reports whether it has done so.
func (r *jobSync) skipHook() bool {
	if r.started() || r.source() == nil {
		return false
	}
	why := releases.SkipReason(r.tx, state.KeyOf(r.job))
	if why == "" {
		return false
	}
	inventory := tables.InventoryOf(r.tx, tables.IDOf(r.job))
	isForUpgrades := release.Events(inventory)[state.KeyOf(r.job).String()] == release.Upgrade
	if isForUpgrades && r.heldReason() != "" {
		return false // until its turn, a backup of the release may be found
	}
	r.tx.Require(inventory)
	r.job.Status.Conditions, r.job.Status.StartTime = nil, r.timestamp()
	r.setCondition(batchv1.JobSuccessCriteriaMet, corev1.ConditionTrue, reasonSkipped, why)
	r.events().Normal(reasonSkipped, "The hook is skipped: "+why)
	r.finishAndRecordResult()
	return true
}

// syncHeldCondition reports whether the Job has to wait before it starts, and says why in a condition.
func (r *jobSync) syncHeldCondition() bool {
	why := ""
	if !r.started() && !r.suspended() && r.source() != nil {
		why = r.heldReason()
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

func (r *jobSync) heldReason() string {
	for pod := range state.ListBy(r.tx, tables.UnfinishedJobPods, state.KeyOf(r.job).String()) {
		if metav1.IsControlledBy(pod, r.job) {
			continue
		}
		if !podcontrol.MustFinish(r.tx, pod) {
			return fmt.Sprintf("waits for %s of its previous run to stop", wording.Short(pod))
		}
		return r.waitsToFinish(pod, "its previous run")
	}
	for pod := range state.ListBy(r.tx, tables.DeclaredJobPods, r.job.Namespace) {
		if podcontrol.MayBeRenamed(r.tx, r.job, pod) && podcontrol.MustFinish(r.tx, pod) {
			return r.waitsToFinish(pod, "a removed Job")
		}
	}
	if nodes := podcontrol.UnreportedNodes(r.tx, r.job); len(nodes) > 0 {
		r.requeueAt(r.now.Add(podcontrol.NodePollInterval))
		return "waits for nodes that may have run it: start " + display.FirstFew(nodes) + "; " + volumes.LostNodeAdvice
	}
	return podcontrol.HeldReason(r.tx, r.job)
}

func (r *jobSync) waitsToFinish(pod *corev1.Pod, run string) string {
	stop := trailer.For(tables.Cluster(r.tx)).Line(trailer.StopJob, podcontrol.JobKeyOf(pod))
	const format = "waits for %s of %s to finish: if that hangs, push a commit with the line `%s`"
	return fmt.Sprintf(format, wording.Short(pod), run, stop)
}

// requestLogTail makes a new Pod of a declared Job report the tail of its log on failure. It also records the versions
// of the Pod's Secrets, so that the API server can check whether it still has the Secret values that must be redacted
// from the log.
func (r *jobSync) requestLogTail(pod *corev1.Pod) {
	if r.source() == nil {
		return
	}
	_, pod.Annotations[tables.SecretsAnnotation] = tables.SecretsOf(r.tx, pod)
	for c := range podspec.Containers(&pod.Spec) {
		c.TerminationMessagePolicy = corev1.TerminationMessageFallbackToLogsOnError
	}
}

// finishAndRecordResult is like finish, and also records the result of a declared Job. A failure is recorded
// immediately, because the failed Pods may be about to be deleted.
func (r *jobSync) finishAndRecordResult() {
	source := r.source()
	if source == nil || tables.ResultOf(r.tx, source) != nil {
		r.finish()
		return
	}
	result := &object.JobResult{
		Spec: object.JobResultSpec{Job: r.job.Name, Run: source.Run(), Failure: r.failureMessage()},
	}
	if !result.Succeeded() {
		result.Spec.Interrupted = r.interruption != "" && tables.Level(r.tx) >= object.InterruptedLevel
		r.emitLogTail()
	}
	r.finish()
	if result.Succeeded() && !object.JobFinished(r.job) {
		return
	}
	result.Namespace, result.Name = r.job.Namespace, object.JobResultName(r.job.Name, source.Run())
	result.Spec.FinishedAt = ptr.Deref(r.job.Status.CompletionTime, r.interimCondition().LastTransitionTime)
	result.Spec.JobStatus = *r.job.Status.DeepCopy()
	result.Spec.Nodes = podcontrol.ResultNodes(r.tx, result)
	r.tx.Create(result)
}

// emitLogTail emits an Event with the last log lines of the most recently failed Pod. The Event outlives the Pod.
func (r *jobSync) emitLogTail() {
	if lines := podcontrol.LogTail(r.tx, r.job); lines != "" {
		r.events().Warning(containeroutput.ReasonLastLines, lines)
	}
}

// failureMessage says why the Job fails, or returns "" if it succeeds. The Job must have an interim condition.
func (r *jobSync) failureMessage() string {
	interim := r.interimCondition()
	if interim.Type != batchv1.JobFailureTarget {
		return ""
	}
	if cause := cmp.Or(r.interruption, podcontrol.LastFailure(r.tx, r.job)); cause != "" {
		return cause + " (" + interim.Message + ")"
	}
	if len(r.active) == 0 {
		return interim.Message
	}
	cause := wording.Short(r.active[0]).String() + " did not finish"
	if why := podproblem.DiagnosePod(r.active[0]).Summary(); why != "" {
		cause += ": " + display.OneLine(why)
	}
	return cause + " (" + interim.Message + ")"
}
