package podcontrol

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// IsReadinessTaint reports whether a taint reflects the node's Ready condition. Only package nodelifecycle sets such
// taints.
func IsReadinessTaint(taint *corev1.Taint) bool {
	return taint.Key == corev1.TaintNodeNotReady || taint.Key == corev1.TaintNodeUnreachable
}

// TolerationTime returns how long a Pod tolerates a taint. As in Kubernetes, its first toleration of the taint decides.
// Without one, it tolerates a readiness taint for evictAfter.
func TolerationTime(
	pod *corev1.Pod, taint *corev1.Taint, evictAfter time.Duration,
) (tolerated time.Duration, forever bool) {
	if t := TolerationOf(pod, taint); t != nil {
		if t.TolerationSeconds == nil {
			return 0, true
		}
		return object.Seconds(max(*t.TolerationSeconds, 0)), false
	}
	if IsReadinessTaint(taint) {
		return evictAfter, false
	}
	return 0, false
}

// TolerationOf returns a Pod's first toleration of a taint, or nil.
func TolerationOf(pod *corev1.Pod, taint *corev1.Taint) *corev1.Toleration {
	for i := range pod.Spec.Tolerations {
		if t := &pod.Spec.Tolerations[i]; t.ToleratesTaint(klog.Background(), taint, false) {
			return t
		}
	}
	return nil
}

// TolerationEnd returns when the TolerationTime ends. It counts from the Pod's creation if the taint is older, because
// then spec.nodeName has put the Pod on the node.
func TolerationEnd(pod *corev1.Pod, taint *corev1.Taint, evictAfter time.Duration) (end time.Time, forever bool) {
	from := pod.CreationTimestamp.Time
	if taint.TimeAdded != nil && taint.TimeAdded.After(from) {
		from = taint.TimeAdded.Time
	}
	tolerated, forever := TolerationTime(pod, taint, evictAfter)
	return from.Add(tolerated), forever
}
