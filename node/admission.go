package node

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/eviction"
)

// admissionGate blocks new Pods from the first eviction for node pressure until that pressure clears. Taints are not
// enough: Pods that set nodeName or tolerate the taint would come back immediately, only to be evicted again. The zero
// value is open. It is safe for concurrent use.
type admissionGate struct {
	shutdown atomic.Bool // the node is shutting down, which blocks all new Pods

	mu     sync.Mutex
	closed []corev1.NodeConditionType // guarded by mu
}

// close closes the gate for a condition.
func (g *admissionGate) close(condition corev1.NodeConditionType) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !slices.Contains(g.closed, condition) {
		g.closed = append(g.closed, condition)
	}
}

// open opens the gate for the conditions that have cleared, and reports whether any condition has cleared.
func (g *admissionGate) open(cleared func(corev1.NodeConditionType) bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := len(g.closed)
	g.closed = slices.DeleteFunc(g.closed, cleared)
	return len(g.closed) < before
}

// blockReason returns why a new Pod must wait, or "" if it may start.
func (g *admissionGate) blockReason(pod *corev1.Pod) string {
	if g.shutdown.Load() {
		return wording.For(pod).Sprintf("The node is shutting down. The %s will start after the next boot.",
			wording.Pod)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, condition := range g.closed {
		if !admittedUnderPressure(pod, condition) {
			const format = "The node has the condition %s. The %s will start when it clears."
			return wording.For(pod).Sprintf(format, condition, wording.Pod)
		}
	}
	return ""
}

// admittedUnderPressure reports whether a Pod may start despite a condition, by the kubelet's rules.
func admittedUnderPressure(pod *corev1.Pod, condition corev1.NodeConditionType) bool {
	if eviction.IsCritical(pod) {
		return true
	}
	tolerates := func(t corev1.Toleration) bool {
		anyKey := t.Key == "" && t.Operator == corev1.TolerationOpExists
		return (anyKey || t.Key == corev1.TaintNodeMemoryPressure) &&
			(t.Effect == "" || t.Effect == corev1.TaintEffectNoSchedule)
	}
	return condition == corev1.NodeMemoryPressure &&
		(qos.ComputePodQOS(pod) != corev1.PodQOSBestEffort || slices.ContainsFunc(pod.Spec.Tolerations, tolerates))
}

// checkAdmission records in AdmissionBlocked whether the Pod must wait before it starts. A Pod that already has a
// sandbox or a container on the engine never waits.
func (w *podWorker) checkAdmission() {
	o := w.observed
	previous := o.AdmissionBlocked
	o.AdmissionBlocked = ""
	if w.observed.Adopted || o.Sandbox.ID != "" || o.anyInstance() || podFinished(w.desired, o) {
		return
	}
	switch o.AdmissionBlocked = w.admission.blockReason(w.desired.Pod); {
	case o.AdmissionBlocked == "" && !w.desired.terminating():
		w.checkHostPorts()
		return
	case o.AdmissionBlocked != "" && o.AdmissionBlocked != previous && !w.admission.shutdown.Load():
		w.recorder.warning(w.desired.Pod, "", "NodeUnderPressure", o.AdmissionBlocked)
	}
	o.RejectAt = time.Time{}
}
