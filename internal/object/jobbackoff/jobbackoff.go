// Package jobbackoff records the failures that delay the new Pods of a Job. Start at State.
package jobbackoff

import (
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// Record holds a running Job's backoff, so that it survives a change of leader and the deletion of Pods.
var Record = &record.Annotation[State]{Key: "mainstay.dev/backoff"}

// The delay before a failed Pod is replaced doubles from initialDelay up to maxDelay, as in Kubernetes.
const (
	initialDelay = 10 * time.Second
	maxDelay     = 10 * time.Minute
)

// State records the failures that delay new Pods.
type State struct {
	// Streak counts the failures since the last success. It is unused with backoffLimitPerIndex.
	Streak Failures `json:"streak,omitzero"`
	// Indexes counts the failures of each completion index that will be retried.
	Indexes map[int]Failures `json:"indexes,omitempty"`
}

// Failures counts the failures of Pods.
type Failures struct {
	Counted int32 `json:"n,omitempty"`
	Ignored int32 `json:"ignored,omitempty"` // failures that podFailurePolicy ignores; they still add to the delay
	Last    int64 `json:"at"`                // time of the last failure, in Unix seconds on the server's clock
}

// Add counts one failure.
func (f *Failures) Add(action batchv1.PodFailurePolicyAction, now time.Time) {
	if action == batchv1.PodFailurePolicyActionIgnore {
		f.Ignored++
	} else {
		f.Counted++
	}
	f.Last = now.Unix()
}

// RetryAt returns when the next Pod may start. It is the zero time if nothing has failed.
func (f Failures) RetryAt() time.Time {
	n := f.Counted + f.Ignored
	if n == 0 {
		return time.Time{}
	}
	return time.Unix(f.Last, 0).Add(backoff.Exponential{First: initialDelay, Max: maxDelay}.Delay(int(n)))
}

// AddForIndex records a Pod's failure and returns the number of counted failures for its index. If the store was lost
// and the cluster rebuilt from Git, the Pod's annotations are the only record of earlier failures.
func (b *State) AddForIndex(
	index int, pod *corev1.Pod, action batchv1.PodFailurePolicyAction, now time.Time,
) int32 {
	f := b.Indexes[index]
	f.Counted = max(f.Counted, intAnnotation(pod, batchv1.JobIndexFailureCountAnnotation))
	f.Ignored = max(f.Ignored, intAnnotation(pod, batchv1.JobIndexIgnoredFailureCountAnnotation))
	f.Add(action, now)
	if b.Indexes == nil {
		b.Indexes = map[int]Failures{}
	}
	b.Indexes[index] = f
	return f.Counted
}

// intAnnotation returns the value of a numeric annotation, or 0 if it is missing or malformed.
func intAnnotation(pod *corev1.Pod, annotation string) int32 {
	n, err := strconv.ParseUint(pod.Annotations[annotation], 10, 30)
	if err != nil {
		return 0
	}
	return int32(n)
}

// StoreIn records the state in a Job, while that is running.
func (b *State) StoreIn(job *batchv1.Job) {
	isEmpty := b.Streak == (Failures{}) && len(b.Indexes) == 0
	if isEmpty || object.JobFinished(job) {
		Record.Delete(job)
		return
	}
	Record.Set(job, *b)
}
