package job

import (
	"cmp"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// defaultBackoffLimit is Kubernetes' default.
const defaultBackoffLimit = 6

// reasonIncomplete is why a restored Job fails if its remaining Pods do not show that it succeeded.
const reasonIncomplete = "Incomplete"

// interimCondition returns the condition SuccessCriteriaMet or FailureTarget, or nil if the outcome is not known yet.
// The Job finishes only when its last Pod has stopped.
func (r *jobSync) interimCondition() *batchv1.JobCondition {
	met := object.JobCondition(r.job, batchv1.JobSuccessCriteriaMet)
	return cmp.Or(met, object.JobCondition(r.job, batchv1.JobFailureTarget))
}

// evaluateOutcome sets the interim condition once the outcome is known. The outcome is final.
func (r *jobSync) evaluateOutcome() {
	if r.interimCondition() != nil {
		return
	}
	if reason, message := r.failureReason(); reason != "" {
		r.setCondition(batchv1.JobFailureTarget, corev1.ConditionTrue, reason, message)
	} else if reason, message := r.successReason(); reason != "" {
		r.setCondition(batchv1.JobSuccessCriteriaMet, corev1.ConditionTrue, reason, message)
	} else if reason, message := r.deadlineReason(); reason != "" {
		r.setCondition(batchv1.JobFailureTarget, corev1.ConditionTrue, reason, message)
	}
}

// failureReason returns the reason and the message if Pod failures have failed the Job, or empty strings.
func (r *jobSync) failureReason() (reason, message string) {
	spec, failed := &r.job.Spec, r.failed.count()
	limit := ptr.Deref(spec.BackoffLimit, defaultBackoffLimit)
	reader := wording.For(r.job)
	switch restarts := r.restarts(); {
	case r.podFailureMessage != "":
		return batchv1.JobReasonPodFailurePolicy, r.podFailureMessage
	case r.job.Status.Failed > limit:
		return batchv1.JobReasonBackoffLimitExceeded,
			reader.Text(wording.BackoffLimit, limit,
				display.Plural(int(r.job.Status.Failed), reader.Text(wording.FailedPod)))
	case restarts >= max(limit, 1):
		return batchv1.JobReasonBackoffLimitExceeded,
			reader.Text(wording.BackoffLimit, limit, display.Plural(int(restarts), "container restart"))
	case spec.MaxFailedIndexes != nil && failed > int(*spec.MaxFailedIndexes):
		return batchv1.JobReasonMaxFailedIndexesExceeded,
			fmt.Sprintf("%d of %d indexes have failed, which exceeds maxFailedIndexes of %d",
				failed, r.completions(),
				*spec.MaxFailedIndexes)
	case failed > 0 && failed+r.succeeded.count() >= r.completions():
		return batchv1.JobReasonFailedIndexes, fmt.Sprintf("%d of %d indexes have failed", failed, r.completions())
	}
	return "", ""
}

// restarts returns the total restart count of the active Pods' containers, or 0 unless the restart policy is OnFailure.
func (r *jobSync) restarts() (n int32) {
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

// successReason returns why the Job has succeeded, or "".
func (r *jobSync) successReason() (reason, message string) {
	if rule := matchSuccessPolicy(r.job.Spec.SuccessPolicy, r.succeeded, r.completions()); rule >= 0 {
		return batchv1.JobReasonSuccessPolicy, fmt.Sprintf("Matched successPolicy rule at index %d", rule)
	}
	succeeded := r.job.Status.Succeeded
	queueDrained := r.job.Spec.Completions == nil && succeeded > 0 && len(r.active) == 0
	if queueDrained || r.job.Spec.Completions != nil && int(succeeded) >= r.completions() {
		return batchv1.JobReasonCompletionsReached,
			fmt.Sprintf("Reached expected number of succeeded pods (%d)", succeeded)
	}
	return "", ""
}

// deadlineReason returns the reason and the message if the Job has run out of time, or empty strings. It is checked
// after successReason, unlike in Kubernetes. That way, a Job that has done its work does not fail just because the
// servers were down at its deadline.
func (r *jobSync) deadlineReason() (reason, message string) {
	if _, finished := r.job.Annotations[object.JobFinishedAnnotation]; finished && len(r.active) == 0 {
		return reasonIncomplete, "Job finished before the cluster was rebuilt, and its remaining pods " +
			"do not show that it succeeded"
	}
	seconds := r.job.Spec.ActiveDeadlineSeconds
	if seconds == nil || r.suspended() {
		return "", ""
	}
	deadline := r.job.Status.StartTime.Add(object.Seconds(*seconds))
	if r.now.Before(deadline) {
		r.requeueAt(deadline)
		return "", ""
	}
	return batchv1.JobReasonDeadlineExceeded,
		fmt.Sprintf("Job was active longer than specified deadline, activeDeadlineSeconds is %d", *seconds)
}

// recordFailedPod records which Pod has made a CronJob's run fail, before finish deletes the Pod.
func (r *jobSync) recordFailedPod() {
	isRun := metav1.GetControllerOfNoCopy(r.job) != nil
	if !isRun || r.interimCondition().Type != batchv1.JobFailureTarget || tables.Level(r.tx) < object.HealthLevel {
		return
	}
	cronspec.SetFailedPod(r.job, tables.FailedPodOf(r.tx, r.job))
}

// finish stops the remaining Pods once the outcome is known, and finishes the Job once they are gone.
func (r *jobSync) finish() {
	interim := *r.interimCondition()
	failing := interim.Type == batchv1.JobFailureTarget
	if stopped := r.deletePods(slices.Clone(r.active)); failing {
		r.job.Status.Failed += int32(stopped)
	}
	if len(r.active)+len(r.terminating) > 0 {
		return
	}
	if failing {
		r.setCondition(batchv1.JobFailed, corev1.ConditionTrue, interim.Reason, interim.Message)
		r.events().Warning(interim.Reason, interim.Message)
		return
	}
	r.setCondition(batchv1.JobComplete, corev1.ConditionTrue, interim.Reason, interim.Message)
	r.job.Status.CompletionTime = r.timestamp()
	r.events().Normal("Completed", "Job completed")
}

// syncSuspended records that the Job has started, or was suspended or resumed. Resuming restarts the deadline.
func (r *jobSync) syncSuspended() {
	wasSuspended := object.JobCondition(r.job, batchv1.JobSuspended) != nil
	switch {
	case r.interimCondition() != nil:
	case r.suspended() && !wasSuspended:
		r.setCondition(batchv1.JobSuspended, corev1.ConditionTrue, "JobSuspended", "Job suspended")
		r.events().Normal("Suspended", "Job suspended")
		r.job.Status.StartTime = nil
	case !r.suspended() && wasSuspended:
		r.setCondition(batchv1.JobSuspended, corev1.ConditionFalse, "JobResumed", "Job resumed")
		r.events().Normal("Resumed", "Job resumed")
		r.job.Status.StartTime = r.timestamp()
	case !r.suspended() && r.job.Status.StartTime == nil:
		r.job.Status.StartTime = r.timestamp()
	}
}

func (r *jobSync) setCondition(kind batchv1.JobConditionType, status corev1.ConditionStatus, reason, message string) {
	others := slices.DeleteFunc(r.job.Status.Conditions, func(c batchv1.JobCondition) bool { return c.Type == kind })
	r.job.Status.Conditions = append(others, batchv1.JobCondition{
		Type:               kind,
		Status:             status,
		Reason:             reason,
		Message:            message,
		LastProbeTime:      *r.timestamp(),
		LastTransitionTime: *r.timestamp(),
	})
}

func (r *jobSync) completions() int { return int(ptr.Deref(r.job.Spec.Completions, 0)) }
