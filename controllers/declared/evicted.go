package declared

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxPressureWait is how long an evicted Pod waits for its node to recover. After that, the Pod is replaced anyway, and
// the replacement may be scheduled to another node.
const maxPressureWait = 10 * time.Minute

// EvictedPodController returns the controller that deletes standalone Pods after a node-pressure eviction, so that they
// are recreated. It waits until the node pressure has cleared. Otherwise the successor might be evicted, too, and
// nobody would see why the Pod had stopped.
func EvictedPodController() engine.Controller {
	return engine.Controller{
		Name:      "revive",
		Triggers:  podTriggers(evictedByNode),
		Reconcile: deleteEvictedPod,
	}
}

// evictedByNode reports whether a Pod was evicted because of node pressure. A Pod that exceeded its own limits does not
// count, because it would do so again.
func evictedByNode(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodFailed && pod.DeletionTimestamp == nil &&
		podstatus.PodCondition(pod, corev1.DisruptionTarget).Reason == corev1.PodReasonTerminationByKubelet
}

func deleteEvictedPod(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	pod, ok := state.Get[*corev1.Pod](tx, key)
	if !ok || !evictedByNode(pod) || !tables.IsDeclared(tx, pod) {
		return 0, nil
	}
	evictedAt := podstatus.PodCondition(pod, corev1.DisruptionTarget).LastTransitionTime
	node, ok := state.Get[*corev1.Node](tx, state.Key{Name: pod.Spec.NodeName})
	if wait := evictedAt.Add(maxPressureWait).Sub(now); ok && underPressure(node) && wait > 0 {
		return wait, nil
	}
	podcontrol.Delete(tx, pod, now)
	return 0, nil
}

func underPressure(node *corev1.Node) bool {
	pressures := []corev1.NodeConditionType{corev1.NodeMemoryPressure, corev1.NodeDiskPressure, corev1.NodePIDPressure}
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Status == corev1.ConditionTrue && slices.Contains(pressures, c.Type)
	})
}
