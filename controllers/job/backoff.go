package job

import (
	"encoding/json"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// backoffAnnotation holds a running Job's backoff, so that it survives a change of leader and the deletion of Pods.
const backoffAnnotation = "mainstay.dev/backoff"

// The delay before a failed Pod is replaced doubles from firstDelay up to maxDelay, as in Kubernetes.
const (
	firstDelay = 10 * time.Second
	maxDelay   = 10 * time.Minute
)

// backoff records the failures that delay new Pods.
type backoff struct {
	Streak  failures         `json:"streak,omitzero"`   // since the last success; unused with backoffLimitPerIndex
	Indexes map[int]failures `json:"indexes,omitempty"` // of the indexes that will be retried
}

type failures struct {
	Counted int32 `json:"n,omitempty"`
	Ignored int32 `json:"ignored,omitempty"` // by the Pod failure policy; they lengthen the delay, too
	Last    int64 `json:"at"`                // in Unix seconds, by the server's clock
}

func (f *failures) add(action batchv1.PodFailurePolicyAction, now time.Time) {
	if action == batchv1.PodFailurePolicyActionIgnore {
		f.Ignored++
	} else {
		f.Counted++
	}
	f.Last = now.Unix()
}

// retryAt returns when the next Pod may start. It is the zero time if nothing has failed.
func (f failures) retryAt() time.Time {
	n := f.Counted + f.Ignored
	if n == 0 {
		return time.Time{}
	}
	const doublings = 10 // more than enough to reach maxDelay
	return time.Unix(f.Last, 0).Add(min(firstDelay<<min(n-1, doublings), maxDelay))
}

// addForIndex records a Pod's failure and returns how many failures of its index count. In a rebuilt cluster, only the
// Pod's annotations tell of earlier failures.
func (b *backoff) addForIndex(index int, pod *corev1.Pod, action batchv1.PodFailurePolicyAction, now time.Time) int32 {
	f := b.Indexes[index]
	f.Counted = max(f.Counted, number(pod, batchv1.JobIndexFailureCountAnnotation))
	f.Ignored = max(f.Ignored, number(pod, batchv1.JobIndexIgnoredFailureCountAnnotation))
	f.add(action, now)
	if b.Indexes == nil {
		b.Indexes = map[int]failures{}
	}
	b.Indexes[index] = f
	return f.Counted
}

// number returns the value of a numeric annotation, or 0 if it is missing or malformed.
func number(pod *corev1.Pod, annotation string) int32 {
	n, err := strconv.ParseUint(pod.Annotations[annotation], 10, 30)
	if err != nil {
		return 0
	}
	return int32(n)
}

func readBackoff(job *batchv1.Job) (b backoff) {
	if text, ok := job.Annotations[backoffAnnotation]; ok {
		_ = json.Unmarshal([]byte(text), &b) // Only write sets the annotation; Git may not.
	}
	return b
}

func (b *backoff) write(job *batchv1.Job) {
	if object.JobFinished(job) || b.Streak == (failures{}) && len(b.Indexes) == 0 {
		delete(job.Annotations, backoffAnnotation)
		return
	}
	encoded, _ := json.Marshal(b) // It consists of numbers, so this cannot fail.
	metav1.SetMetaDataAnnotation(&job.ObjectMeta, backoffAnnotation, string(encoded))
}
