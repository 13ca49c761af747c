// Package nodelifecycle detects unreachable nodes and performs taint-based eviction. Missed heartbeats set a node's
// conditions to Unknown, conditions result in taints, and NoExecute taints evict Pods. The package never talks to a
// node. It pauses evictions while so many nodes are not Ready that the fault is probably elsewhere.
// docs/operations/nodes.md has the timeline. Start at Controllers.
package nodelifecycle

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	component = "node-controller"
	// workers is more than one so that writes share a log entry if many nodes become unreachable together.
	workers = 8
	// recheckInterval is how often an unreachable node is reconciled. The result of tooManyUnreachable changes as other
	// nodes recover, and no trigger fires for that.
	recheckInterval = 10 * time.Second
	// nodeRetention is how long an unreachable node without Pods is kept if Git does not declare it.
	nodeRetention = 24 * time.Hour
)

// Controllers returns the controllers of this package. heartbeats belongs to the current Raft term; if it is nil, as in
// a simulation, no node is ever marked unreachable.
func Controllers(heartbeats *Heartbeats, placeSuccessors podcontrol.NewPlacerFunc) []engine.Controller {
	l := &lifecycle{heartbeats: heartbeats, placeSuccessors: placeSuccessors}
	return []engine.Controller{
		{
			Name:      "nodes",
			Workers:   workers,
			Triggers:  []engine.Trigger{engine.Each(engine.Self[*corev1.Node])},
			Reconcile: l.reconcileNode,
		},
		l.taintEvictionController(),
	}
}

type lifecycle struct {
	heartbeats      *Heartbeats
	placeSuccessors podcontrol.NewPlacerFunc
	disruption      disruptionCache
}

// reconcileNode derives a node's conditions from its heartbeats, and its taints from its conditions.
func (l *lifecycle) reconcileNode(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	node, ok := state.Get[*corev1.Node](tx, key)
	if !ok || !object.NodeJoined(node) {
		return deleteStaleRestoredNode(tx, node, now), nil
	}
	if object.NodeUnreachable(node) && isAbandoned(tx, node, now) {
		tx.Delete(node)
		return 0, nil
	}
	again := l.nextCheck(node, now)
	if again > 0 && apiequality.Semantic.DeepEqual(desiredTaints(node, now), node.Spec.Taints) {
		return again, nil // This avoids a copy for nearly every node.
	}
	changed := node.DeepCopy()
	if again <= 0 {
		tx.Require(node) // If the node registers concurrently, its own Pod statuses must win.
		markUnreachable(&changed.Status, l.heartbeats.lastOrTermStart(node.Name), now)
		if !l.tooManyUnreachable(tx, now) {
			markPodsNotReady(tx, node, now)
		}
		again = recheckInterval
	}
	changed.Spec.Taints = desiredTaints(changed, now)
	tx.Update(changed)
	tx.SetStatus(changed)
	if object.NodeUnreachable(changed) && !object.NodeUnreachable(node) {
		message := object.NodeCondition(changed, corev1.NodeReady).Message
		event.For(tx, node, component, now).Warning(reasonNodeNotReady, message)
	}
	return again, nil
}

// nextCheck returns when to check the node again; the node is unreachable if the result is not positive. A node stays
// unreachable until it registers again, because only then does it report the state of its Pods.
func (l *lifecycle) nextCheck(node *corev1.Node, now time.Time) time.Duration {
	remaining := l.heartbeats.graceRemaining(node.Name, now)
	if l.heartbeats != nil && remaining > 0 && object.NodeUnreachable(node) {
		return recheckInterval
	}
	return remaining
}

// deleteStaleRestoredNode deletes a node that is known only from a restored snapshot, has not joined for nodeRetention,
// and is not declared in Git. Until then, claims wait for any volume data on the node. node may be nil. The result is
// when to check again.
func deleteStaleRestoredNode(tx *state.Txn, node *corev1.Node, now time.Time) time.Duration {
	if node == nil || tables.IsDeclared(tx, node) {
		return 0
	}
	restored := object.NodeCondition(node, object.NodeRestored)
	if restored.Status != corev1.ConditionTrue {
		return 0
	}
	remaining := restored.LastTransitionTime.Add(nodeRetention).Sub(now)
	if remaining <= 0 {
		tx.Delete(node)
	}
	return max(remaining, 0)
}

// isAbandoned reports whether an unreachable node can be deleted: it has been unreachable for nodeRetention, has no
// Pods, and Git does not declare it. If its agent comes back, it joins again.
func isAbandoned(r state.Reader, node *corev1.Node, now time.Time) bool {
	since := object.NodeCondition(node, corev1.NodeReady).LastTransitionTime.Time
	return now.Sub(since) >= nodeRetention && !tables.IsDeclared(r, node) && !hasPods(r, node.Name)
}

// agentConditions lists the conditions that become unknown when a node is unreachable.
var agentConditions = []corev1.NodeConditionType{
	corev1.NodeReady,
	corev1.NodeMemoryPressure,
	corev1.NodeDiskPressure,
	corev1.NodePIDPressure,
}

// markUnreachable sets the node's conditions to Unknown. since is the time of the last heartbeat.
func markUnreachable(status *corev1.NodeStatus, since, now time.Time) {
	for i := range status.Conditions {
		c := &status.Conditions[i]
		if !slices.Contains(agentConditions, c.Type) || c.Status == corev1.ConditionUnknown {
			continue
		}
		c.Status = corev1.ConditionUnknown
		c.Reason = object.ReasonNodeStatusUnknown
		c.Message = fmt.Sprintf("Agent stopped posting node status at %s", since.UTC().Format(time.RFC3339))
		c.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
	}
}

// markPodsNotReady marks the Pods of an unreachable node as not Ready, so that other Pods get their traffic.
func markPodsNotReady(tx *state.Txn, node *corev1.Node, now time.Time) {
	for pod := range state.ListBy(tx, tables.PodsByNode, node.Name) {
		if podstatus.PodReady(pod) {
			tx.SetStatus(podstatus.MarkNotReady(pod, reasonNodeNotReady, "node "+node.Name+" is unreachable", now))
		}
	}
}
