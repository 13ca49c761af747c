package object

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

const (
	// JobHashLabel is on every Pod of a Job and holds JobHash. JobAnnotation holds the Job's name. When the store is
	// rebuilt from Git, Jobs get new UIDs, so their Pods are found by this label and this annotation.
	JobHashLabel  = "mainstay.dev/job-hash"
	JobAnnotation = "mainstay.dev/job"
	// JobFinishedAnnotation marks a Job that a CronJob has restored for its history. Such a Job starts no Pods.
	JobFinishedAnnotation = "mainstay.dev/ended"
)

// Older names of batchv1.JobNameLabel and batchv1.ControllerUidLabel. Pods have both.
const (
	legacyJobNameLabel = "job-name"
	legacyJobUIDLabel  = "controller-uid"
)

var jobWorkload = &Workload{
	ChildKind:  core.WithKind("Pod"),
	PodSpec:    "spec.template.spec",
	Template:   func(obj Object) *corev1.PodTemplateSpec { return &obj.(*batchv1.Job).Spec.Template },
	Selector:   jobSelector,
	Rollout:    jobRollout,
	IsUpToDate: func(Object, Object, *corev1.Pod) bool { return true }, // its template never changes
}

// jobSelector selects by name unless the selector is manual. Unlike the generated selector in the spec, the result is
// valid before the controller has seen the Job, and also matches the Pods that are adopted after the store is rebuilt.
func jobSelector(obj Object) *metav1.LabelSelector {
	j := obj.(*batchv1.Job)
	if ptr.Deref(j.Spec.ManualSelector, false) {
		return j.Spec.Selector
	}
	return &metav1.LabelSelector{MatchLabels: map[string]string{batchv1.JobNameLabel: j.Name}}
}

// GeneratedJobLabels returns the labels that Kubernetes adds to a Job's template. It is nil for a manual selector.
func GeneratedJobLabels(j *batchv1.Job) map[string]string {
	if ptr.Deref(j.Spec.ManualSelector, false) {
		return nil
	}
	return map[string]string{
		batchv1.JobNameLabel:       j.Name,
		legacyJobNameLabel:         j.Name,
		batchv1.ControllerUidLabel: string(j.UID),
		legacyJobUIDLabel:          string(j.UID),
	}
}

// JobHash identifies the work that a Job does. It ignores the generated selector and labels, and the fields that
// Kubernetes lets a running Job change.
func JobHash(j *batchv1.Job) string {
	if ref := metav1.GetControllerOfNoCopy(j); ref != nil && ref.Kind == "CronJob" {
		return CronRunHash(j.Name)
	}
	spec := j.Spec.DeepCopy()
	spec.Parallelism, spec.Suspend = nil, nil
	spec.BackoffLimit, spec.ActiveDeadlineSeconds = nil, nil
	spec.TTLSecondsAfterFinished = nil
	spec.MaxFailedIndexes, spec.PodReplacementPolicy = nil, nil
	spec.Completions = new(ptr.Deref(spec.Completions, 1)) // setting parallelism removes this default
	for key := range GeneratedJobLabels(j) {
		delete(spec.Template.Labels, key)
		spec.Selector = nil
	}
	encoded, err := json.Marshal(spec)
	if err != nil {
		panic(fmt.Sprintf("object: a stored Job cannot be encoded: %v", err))
	}
	return shortHash(j.Name + "\x00" + string(encoded))
}

// CronRunHash is the JobHash of a CronJob's Job. It depends only on the name, which contains the scheduled time, so a
// run is recognised after the store is rebuilt, even if the template has changed since the run began.
func CronRunHash(job string) string { return shortHash(job) }

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// IsJobPod reports whether a Pod was created for a Job.
func IsJobPod(pod *corev1.Pod) bool { return pod.Labels[JobHashLabel] != "" }

// HasJobTrackingFinalizer reports whether a Pod's Job has yet to count the Pod's result.
func HasJobTrackingFinalizer(pod *corev1.Pod) bool {
	return slices.Contains(pod.Finalizers, batchv1.JobTrackingFinalizer)
}

func jobRollout(obj Object) Rollout {
	j := obj.(*batchv1.Job)
	r := Rollout{
		Desired:  desiredJobPods(j),
		Pods:     j.Status.Active,
		Ready:    ptr.Deref(j.Status.Ready, 0),
		Observed: j.Status.StartTime != nil || len(j.Status.Conditions) > 0,
		Paused:   ptr.Deref(j.Spec.Suspend, false),
	}
	r.Available = r.Ready
	r.Done = r.Paused || JobCondition(j, batchv1.JobComplete) != nil
	if failed := JobCondition(j, batchv1.JobFailed); failed != nil {
		r.Failed = failed.Message
	}
	if held := JobCondition(j, ReasonHeld); held != nil {
		r.Held, r.Message = true, held.Message
	}
	return r
}

// desiredJobPods returns how many Pods the Job should run now.
func desiredJobPods(j *batchv1.Job) int32 {
	parallelism := ptr.Deref(j.Spec.Parallelism, 1)
	switch {
	case JobFinished(j) || ptr.Deref(j.Spec.Suspend, false):
		return 0
	case j.Spec.Completions != nil:
		return max(min(parallelism, *j.Spec.Completions-j.Status.Succeeded), 0)
	case j.Status.Succeeded > 0: // The work queue is empty, so the other Pods only finish their current work.
		return j.Status.Active
	}
	return parallelism
}

// JobCondition returns the Job's condition of the given type if it is true, and otherwise nil.
func JobCondition(j *batchv1.Job, kind batchv1.JobConditionType) *batchv1.JobCondition {
	for i := range j.Status.Conditions {
		if c := &j.Status.Conditions[i]; c.Type == kind && c.Status == corev1.ConditionTrue {
			return c
		}
	}
	return nil
}

// JobFinished reports whether the Job has succeeded or failed.
func JobFinished(j *batchv1.Job) bool {
	return JobCondition(j, batchv1.JobComplete) != nil || JobCondition(j, batchv1.JobFailed) != nil
}
