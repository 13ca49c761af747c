package node

import (
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/object"
)

// evictionOrder tells a worker to evict its Pod. The zero value is no order.
type evictionOrder struct {
	Message string        `json:"message"`
	Grace   time.Duration `json:"grace,omitzero"`
	// Pressure is when the Pod was evicted to relieve the node. It is zero if the Pod exceeded a limit of its own.
	Pressure time.Time `json:"pressure,omitzero"`
}

// evict records an order in the observed state.
func (o *observed) evict(order evictionOrder) {
	o.Evicted = order.Message
	o.EvictedGrace = order.Grace
	o.Disrupted = order.Pressure
}

// takeEviction accepts an order, unless the Pod has ended already.
func (w *worker) takeEviction(order evictionOrder) {
	if finished(w.desired, w.known) {
		return
	}
	w.known.evict(order)
	w.ledger.evict(w.ref.UID, order)
	w.recorder.warning(w.desired.Pod, "", reasonEvicted, order.Message)
}

// isEvicted reports whether the Pod has been evicted. Its phase shows that only once its containers have stopped.
func (w *worker) isEvicted() bool { return w.ledger.eviction(w.ref.UID).Message != "" }

// setDisruption adds the condition that tells controllers that the Pod did not fail by its own fault.
func setDisruption(s *corev1.PodStatus, d desired, o *observed) {
	if o.Disrupted.IsZero() || object.FinalPhase(s.Phase) && s.Reason != reasonEvicted {
		return
	}
	older := func(c corev1.PodCondition) bool { return c.Type == corev1.DisruptionTarget }
	s.Conditions = append(slices.DeleteFunc(s.Conditions, older), corev1.PodCondition{
		Type:               corev1.DisruptionTarget,
		Status:             corev1.ConditionTrue,
		Reason:             corev1.PodReasonTerminationByKubelet,
		Message:            o.Evicted,
		ObservedGeneration: d.Pod.Generation,
		LastTransitionTime: seconds(o.Disrupted),
	})
}

// gate keeps new Pods from starting while a pressure lasts for which the agent has evicted a Pod. Taints are not
// enough: Pods that name their node or tolerate the taint would return at once, only to be evicted again. The zero
// value is open. It is safe for concurrent use.
type gate struct {
	mu     sync.Mutex
	closed []corev1.NodeConditionType // guarded by mu
}

// close closes the gate for a condition.
func (g *gate) close(condition corev1.NodeConditionType) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !slices.Contains(g.closed, condition) {
		g.closed = append(g.closed, condition)
	}
}

// open opens the gate for the conditions that are over, and reports whether there were any.
func (g *gate) open(over func(corev1.NodeConditionType) bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := len(g.closed)
	g.closed = slices.DeleteFunc(g.closed, over)
	return len(g.closed) < before
}

// bars returns why a new Pod must wait, or "" if it may start.
func (g *gate) bars(pod *corev1.Pod) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, condition := range g.closed {
		if !admitted(pod, condition) {
			return fmt.Sprintf("The node has the condition %s. The Pod starts when that has ended.", condition)
		}
	}
	return ""
}

// admitted reports whether a Pod may start despite a condition, by the kubelet's rules.
func admitted(pod *corev1.Pod, condition corev1.NodeConditionType) bool {
	if eviction.Critical(pod) {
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

// checkGate records whether the Pod must wait. That applies only as long as nothing of it is on the engine.
func (w *worker) checkGate() {
	o := w.known
	was := o.Barred
	o.Barred = ""
	if !w.adopted && o.Sandbox.ID == "" && !o.anyAttempt() && !finished(w.desired, o) {
		o.Barred = w.gate.bars(w.desired.Pod)
	}
	if o.Barred != "" && o.Barred != was {
		w.recorder.warning(w.desired.Pod, "", "NodeUnderPressure", o.Barred)
	}
}
