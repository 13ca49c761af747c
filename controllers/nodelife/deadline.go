package nodelife

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"
)

// deadline returns when a Pod must leave a node with the given taints, and the taint responsible. leaves is false if
// the Pod may stay. A Pod without a toleration for lost nodes stays for evictAfter. Kubernetes instead adds such
// tolerations to every Pod, but that would make Pods differ from what Git declares.
func deadline(
	pod *corev1.Pod, taints []corev1.Taint, evictAfter time.Duration,
) (at time.Time, why *corev1.Taint, leaves bool) {
	for i := range taints {
		taint := &taints[i]
		if taint.Effect != corev1.TaintEffectNoExecute || taint.TimeAdded == nil {
			continue
		}
		stay, forever := tolerated(pod, taint, evictAfter)
		if forever {
			continue
		}
		from := taint.TimeAdded.Time
		if created := pod.CreationTimestamp.Time; created.After(from) { // The Pod's spec.nodeName put it here.
			from = created
		}
		if end := from.Add(stay); !leaves || end.Before(at) {
			at = end
			why = taint
			leaves = true
		}
	}
	return at, why, leaves
}

// tolerated returns how long a Pod tolerates a taint. As in Kubernetes, its first toleration of the taint decides.
func tolerated(pod *corev1.Pod, taint *corev1.Taint, evictAfter time.Duration) (stay time.Duration, forever bool) {
	for i := range pod.Spec.Tolerations {
		t := &pod.Spec.Tolerations[i]
		if !t.ToleratesTaint(klog.Background(), taint, false) {
			continue
		}
		if t.TolerationSeconds == nil {
			return 0, true
		}
		return time.Duration(max(*t.TolerationSeconds, 0)) * time.Second, false
	}
	if meansLost(taint) {
		return evictAfter, false
	}
	return 0, false
}
