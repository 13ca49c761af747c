package pressure

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/eviction"
)

// admissionGate blocks new Pods after an eviction for node pressure, until there is room again. Otherwise the evicted
// Pod would come back immediately, only to be evicted again. The zero value is open. It is safe for concurrent use.
type admissionGate struct {
	mu     sync.Mutex
	closed []recentEviction // guarded by mu
}

// recentEviction is a reason for the gate to be closed.
type recentEviction struct {
	shortage eviction.Shortage
	freed    uint64                        // how much the evicted Pod used
	spared   map[types.NamespacedName]bool // the workloads that kept running; their rollouts go on
}

// workloadOf returns the same key for a Pod and its successors, also those from a newer template.
func workloadOf(pod *corev1.Pod) types.NamespacedName {
	name := cmp.Or(pod.GenerateName, pod.Name)
	hash := pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
	return types.NamespacedName{Namespace: pod.Namespace, Name: strings.TrimSuffix(name, hash+"-")}
}

// close closes the gate. An eviction replaces the previous one for the same signal.
func (g *admissionGate) close(e recentEviction) {
	g.mu.Lock()
	defer g.mu.Unlock()
	isReplaced := func(old recentEviction) bool { return old.shortage.Signal == e.shortage.Signal }
	g.closed = append(slices.DeleteFunc(g.closed, isReplaced), e)
}

// open forgets the evictions whose shortage is over, and reports whether there were any.
func (g *admissionGate) open(isOver func(recentEviction) bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := len(g.closed)
	g.closed = slices.DeleteFunc(g.closed, isOver)
	return len(g.closed) < before
}

// blockReason returns why a new Pod must wait, or "" if it may start.
func (g *admissionGate) blockReason(pod *corev1.Pod) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, e := range g.closed {
		condition := e.shortage.Signal.Condition()
		if !e.spared[workloadOf(pod)] && !admittedUnderPressure(pod, condition) {
			const format = "The node has the condition %s. The %s will start when there is room."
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
