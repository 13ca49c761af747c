package job

import (
	"fmt"
	"math"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
)

// defaultBackoffLimit is Kubernetes' default.
const defaultBackoffLimit = 6

// reasonIncomplete is why a restored Job fails if its remaining Pods do not show that it succeeded.
const reasonIncomplete = "Incomplete"

// verdict returns the condition that says whether the Job will succeed or fail, or nil if that is still open. The Job
// finishes only when its last Pod has stopped.
func (r *run) verdict() *batchv1.JobCondition {
	if met := object.JobCondition(r.job, batchv1.JobSuccessCriteriaMet); met != nil {
		return met
	}
	return object.JobCondition(r.job, batchv1.JobFailureTarget)
}

// decide reaches a verdict if it can. A verdict is final.
func (r *run) decide() {
	if r.verdict() != nil {
		return
	}
	if reason, message := r.failure(); reason != "" {
		r.setCondition(batchv1.JobFailureTarget, corev1.ConditionTrue, reason, message)
	} else if reason, message := r.success(); reason != "" {
		r.setCondition(batchv1.JobSuccessCriteriaMet, corev1.ConditionTrue, reason, message)
	} else if reason, message := r.timeout(); reason != "" {
		r.setCondition(batchv1.JobFailureTarget, corev1.ConditionTrue, reason, message)
	}
}

// failure returns why too many Pods have failed, or "".
func (r *run) failure() (reason, message string) {
	spec, failed := &r.job.Spec, r.failed.count()
	limit := ptr.Deref(spec.BackoffLimit, defaultBackoffLimit)
	switch restarts := r.restarts(); {
	case r.fatal != "":
		return batchv1.JobReasonPodFailurePolicy, r.fatal
	case r.job.Status.Failed > limit:
		return batchv1.JobReasonBackoffLimitExceeded,
			fmt.Sprintf("%s failed, and backoffLimit is %d", counted(r.job.Status.Failed, "Pod"), limit)
	case restarts >= max(limit, 1):
		return batchv1.JobReasonBackoffLimitExceeded,
			fmt.Sprintf("containers restarted %s, and backoffLimit is %d", counted(restarts, "time"), limit)
	case spec.MaxFailedIndexes != nil && failed > int(*spec.MaxFailedIndexes):
		return batchv1.JobReasonMaxFailedIndexesExceeded,
			fmt.Sprintf("%d of %d indexes failed, and maxFailedIndexes is %d", failed, r.completions(),
				*spec.MaxFailedIndexes)
	case failed > 0 && failed+r.succeeded.count() >= r.completions():
		return batchv1.JobReasonFailedIndexes, fmt.Sprintf("%d of %d indexes failed", failed, r.completions())
	}
	return "", ""
}

// restarts returns how often the containers of the active Pods were restarted, if they are restarted on failure.
func (r *run) restarts() (n int32) {
	if r.job.Spec.Template.Spec.RestartPolicy != corev1.RestartPolicyOnFailure {
		return 0
	}
	for _, pod := range r.active {
		for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			n += c.RestartCount
		}
	}
	return n
}

// success returns why the Job has succeeded, or "".
func (r *run) success() (reason, message string) {
	if rule := metRule(r.job.Spec.SuccessPolicy, r.succeeded, r.completions()); rule >= 0 {
		return batchv1.JobReasonSuccessPolicy, fmt.Sprintf("rule %d of successPolicy is met", rule)
	}
	succeeded := r.job.Status.Succeeded
	queueDrained := r.job.Spec.Completions == nil && succeeded > 0 && len(r.active) == 0
	if queueDrained || r.job.Spec.Completions != nil && int(succeeded) >= r.completions() {
		return batchv1.JobReasonCompletionsReached, counted(succeeded, "Pod") + " succeeded"
	}
	return "", ""
}

// timeout returns why the Job has no time left, or "". It is checked after success: unlike Kubernetes, a cluster whose
// servers were down at the deadline does not fail a Job that has done its work.
func (r *run) timeout() (reason, message string) {
	if _, ended := r.job.Annotations[object.JobEndedAnnotation]; ended && len(r.active) == 0 {
		return reasonIncomplete, "it ended before the cluster was rebuilt, and its remaining Pods do not show a success"
	}
	seconds := r.job.Spec.ActiveDeadlineSeconds
	if seconds == nil || r.suspended() {
		return "", ""
	}
	deadline := r.job.Status.StartTime.Add(time.Duration(min(*seconds, math.MaxInt32)) * time.Second)
	if r.now.Before(deadline) {
		r.wakeAt(deadline)
		return "", ""
	}
	return batchv1.JobReasonDeadlineExceeded, fmt.Sprintf("it ran longer than activeDeadlineSeconds (%d)", *seconds)
}

// conclude stops the remaining Pods after a verdict, and finishes the Job once they are gone.
func (r *run) conclude() {
	verdict := *r.verdict()
	failing := verdict.Type == batchv1.JobFailureTarget
	if stopped := r.stop(slices.Clone(r.active)); failing {
		r.job.Status.Failed += int32(stopped)
	}
	if len(r.active)+len(r.terminating) > 0 {
		return
	}
	if failing {
		r.setCondition(batchv1.JobFailed, corev1.ConditionTrue, verdict.Reason, verdict.Message)
		r.emit(corev1.EventTypeWarning, verdict.Reason, "Job failed: "+verdict.Message)
		return
	}
	r.setCondition(batchv1.JobComplete, corev1.ConditionTrue, verdict.Reason, verdict.Message)
	r.job.Status.CompletionTime = r.stamp()
	r.emit(corev1.EventTypeNormal, "Completed", "Job completed")
}

// followSuspend records that the Job has started, or was suspended or resumed. Resuming restarts the deadline.
func (r *run) followSuspend() {
	was := object.JobCondition(r.job, batchv1.JobSuspended) != nil
	switch {
	case r.verdict() != nil:
	case r.suspended() && !was:
		r.setCondition(batchv1.JobSuspended, corev1.ConditionTrue, "JobSuspended", "Job suspended")
		r.emit(corev1.EventTypeNormal, "Suspended", "Job suspended")
		r.job.Status.StartTime = nil
	case !r.suspended() && was:
		r.setCondition(batchv1.JobSuspended, corev1.ConditionFalse, "JobResumed", "Job resumed")
		r.emit(corev1.EventTypeNormal, "Resumed", "Job resumed")
		r.job.Status.StartTime = r.stamp()
	case !r.suspended() && r.job.Status.StartTime == nil:
		r.job.Status.StartTime = r.stamp()
	}
}

func (r *run) setCondition(kind batchv1.JobConditionType, status corev1.ConditionStatus, reason, message string) {
	others := slices.DeleteFunc(r.job.Status.Conditions, func(c batchv1.JobCondition) bool { return c.Type == kind })
	r.job.Status.Conditions = append(others, batchv1.JobCondition{
		Type:               kind,
		Status:             status,
		Reason:             reason,
		Message:            message,
		LastProbeTime:      *r.stamp(),
		LastTransitionTime: *r.stamp(),
	})
}

func (r *run) completions() int { return int(ptr.Deref(r.job.Spec.Completions, 0)) }

// counted returns a phrase such as "1 Pod" or "2 Pods".
func counted(n int32, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
