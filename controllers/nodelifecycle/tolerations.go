package nodelifecycle

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
)

// evictionDeadline returns when a Pod must leave a node with the given taints, and the taint responsible. mustEvict is
// false if the Pod may stay. A Pod without a toleration for NotReady nodes stays for evictAfter. Kubernetes instead
// adds such tolerations to every Pod, but that would make Pods differ from what Git declares.
func evictionDeadline(
	pod *corev1.Pod, taints []corev1.Taint, evictAfter time.Duration,
) (deadline time.Time, cause *corev1.Taint, mustEvict bool) {
	for i := range taints {
		taint := &taints[i]
		if taint.Effect != corev1.TaintEffectNoExecute || taint.TimeAdded == nil {
			continue
		}
		end, forever := podcontrol.TolerationEnd(pod, taint, evictAfter)
		if !forever && (!mustEvict || end.Before(deadline)) {
			deadline = end
			cause = taint
			mustEvict = true
		}
	}
	return deadline, cause, mustEvict
}
