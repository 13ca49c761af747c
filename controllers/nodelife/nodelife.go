// Package nodelife finds lost nodes and evicts their Pods. Silence changes a node's conditions, its conditions lead to
// taints, and NoExecute taints evict Pods. The package never talks to a node. It evicts nothing while so many nodes are
// lost that the fault is probably elsewhere. docs/nodes.md tells operators what happens when. Start at Controllers;
// Tell writes to the server's log.
package nodelife

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	component = "node-controller"
	// workers is more than one so that writes share a log entry if many nodes fall silent together.
	workers = 8
	// recheckInterval is how often a silent node is reconciled. No other trigger fires when enough other nodes come
	// back for tooManySilent to change.
	recheckInterval = 10 * time.Second
	// forgetAfter is how long a silent node without Pods is kept if Git does not declare it.
	forgetAfter = 24 * time.Hour
)

// Controllers returns the controllers of this package. beats holds the heartbeats of this term; if it is nil, as in a
// simulation, no node is ever lost.
func Controllers(beats *Heartbeats) []engine.Controller {
	l := &lifecycle{beats: beats}
	return []engine.Controller{
		{
			Name:      "nodes",
			Workers:   workers,
			Triggers:  []engine.Trigger{engine.Each(engine.Self[*corev1.Node])},
			Reconcile: l.reconcileNode,
		},
		l.evictions(),
	}
}

type lifecycle struct {
	beats  *Heartbeats
	silent silenceCount
}

// reconcileNode derives a node's conditions from its heartbeats, and its taints from its conditions.
func (l *lifecycle) reconcileNode(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	node, ok := state.Get[*corev1.Node](tx, key)
	if !ok || !object.Joined(node) {
		return forgetAbsent(tx, node, now), nil
	}
	if object.Silent(node) && forgotten(tx, node, now) {
		tx.Delete(node)
		return 0, nil
	}
	again := l.left(node, now)
	if again > 0 && apiequality.Semantic.DeepEqual(taints(node, now), node.Spec.Taints) {
		return again, nil // This avoids a copy for nearly every node.
	}
	changed := node.DeepCopy()
	if again <= 0 {
		tx.Require(node) // If the node registers concurrently, its own Pod statuses must win.
		markSilent(&changed.Status, l.beats.lastOf(node.Name), now)
		if !l.tooManySilent(tx, now) {
			podsNotReady(tx, node, now)
		}
		again = recheckInterval
	}
	changed.Spec.Taints = taints(changed, now)
	tx.Update(changed)
	tx.SetStatus(changed)
	if object.Silent(changed) && !object.Silent(node) {
		event.Emit(tx, event.Event{
			About:   node,
			From:    component,
			Type:    corev1.EventTypeWarning,
			Reason:  reasonSilent,
			Message: object.NodeCondition(changed, corev1.NodeReady).Message,
		}, now)
	}
	return again, nil
}

// left returns when to check the node again; it is lost if the result is not positive. A lost node stays lost until it
// registers again, because only then does it report the state of its Pods.
func (l *lifecycle) left(node *corev1.Node, now time.Time) time.Duration {
	left := l.beats.left(node.Name, now)
	if l.beats != nil && left > 0 && object.Silent(node) {
		return recheckInterval
	}
	return left
}

// forgetAbsent deletes a node that is known only from a restored snapshot, has not joined for forgetAfter, and is not
// declared in Git. Until then, claims wait for any data that it holds. node may be nil. The result is when to check
// again.
func forgetAbsent(tx *state.Txn, node *corev1.Node, now time.Time) time.Duration {
	if node == nil || podcontrol.Declared(tx, node) {
		return 0
	}
	restored := object.NodeCondition(node, object.Restored)
	if restored.Status != corev1.ConditionTrue {
		return 0
	}
	left := restored.LastTransitionTime.Add(forgetAfter).Sub(now)
	if left <= 0 {
		tx.Delete(node)
	}
	return max(left, 0)
}

// forgotten reports whether a silent node can be deleted: it has been silent for long, has no Pods, and Git does not
// declare it. If its agent comes back, it joins again.
func forgotten(r state.Reader, node *corev1.Node, now time.Time) bool {
	since := object.NodeCondition(node, corev1.NodeReady).LastTransitionTime.Time
	return now.Sub(since) >= forgetAfter && !podcontrol.Declared(r, node) && !hasPods(r, node.Name)
}

// reported lists the conditions that become unknown when a node is silent.
var reported = []corev1.NodeConditionType{
	corev1.NodeReady,
	corev1.NodeMemoryPressure,
	corev1.NodeDiskPressure,
	corev1.NodePIDPressure,
}

// markSilent sets the node's conditions to Unknown. since is the time of the last heartbeat.
func markSilent(status *corev1.NodeStatus, since, now time.Time) {
	for i := range status.Conditions {
		c := &status.Conditions[i]
		if !slices.Contains(reported, c.Type) || c.Status == corev1.ConditionUnknown {
			continue
		}
		c.Status = corev1.ConditionUnknown
		c.Reason = object.ReasonNodeSilent
		c.Message = fmt.Sprintf("the node's agent has said nothing since %s", since.UTC().Format(time.RFC3339))
		c.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
	}
}

// podsNotReady takes the Pods of a silent node out of service, since they may not answer.
func podsNotReady(tx *state.Txn, node *corev1.Node, now time.Time) {
	for pod := range state.ListBy(tx, tables.PodsByNode, node.Name) {
		if object.PodReady(pod) {
			tx.SetStatus(object.Unready(pod, reasonSilent, "nothing is heard of node "+node.Name, now))
		}
	}
}
