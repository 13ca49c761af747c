package object

import (
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// RunAnnotation on the Source of a Job holds its JobHash. A declared Job runs once for each hash.
const RunAnnotation = "mainstay.dev/run"

// JobResult records the result of one run of a declared Job. While the JobResult exists, the run is not repeated. It
// outlives the Job and its Pods. A few nodes keep a copy, so that it survives the loss of the store. It has the Job's
// namespace, and JobResultName returns its name.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type JobResult struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec JobResultSpec `json:"spec"`
}

// JobResultSpec never changes, except for Nodes.
type JobResultSpec struct {
	Job        string            `json:"job"`
	Run        string            `json:"run"`               // see JobHash
	Failure    string            `json:"failure,omitempty"` // why the Job failed; "" if it succeeded
	FinishedAt metav1.Time       `json:"finishedAt"`
	JobStatus  batchv1.JobStatus `json:"jobStatus"`
	Nodes      []string          `json:"nodes,omitempty"` // the nodes that keep a copy

	// Interrupted means that the cluster stopped the Job's last Pod. The field is stored only at InterruptedLevel and
	// above. Read it with JobResult.WasInterrupted.
	Interrupted bool `json:"interrupted,omitempty"`
}

// InterruptedLevel is the minimum storage format level at which JobResults have the field Interrupted.
const InterruptedLevel = 6

// legacyInterruptedPrefix begins the Failure of an interrupted Job in results that lack the field Interrupted.
const legacyInterruptedPrefix = "it was interrupted: "

// JobResultCopies is how many nodes keep a copy of a JobResult, if the cluster has that many.
const JobResultCopies = 3

// JobResultName returns the name of the JobResult of one run of a Job.
func JobResultName(job, run string) string { return job + "." + run }

// Succeeded reports whether the Job succeeded.
func (r *JobResult) Succeeded() bool { return r.Spec.Failure == "" }

// WasInterrupted reports whether the Job failed because the cluster stopped its last Pod.
func (r *JobResult) WasInterrupted() bool {
	return r.Spec.Interrupted || strings.HasPrefix(r.Spec.Failure, legacyInterruptedPrefix)
}

// Expired reports whether the finished Job is due for deletion, by its TTL or by a hook's delete policy.
func (r *JobResult) Expired(j *batchv1.Job, now time.Time) bool {
	if HookDeletes(j.Annotations, r) {
		return true
	}
	ttl := j.Spec.TTLSecondsAfterFinished
	return ttl != nil && !now.Before(r.Spec.FinishedAt.Add(time.Duration(*ttl)*time.Second))
}
