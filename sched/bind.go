// Package sched chooses a node for each unbound Pod. Bind filters and scores the nodes for all Pods of a transaction,
// preempts other Pods where necessary, and writes the results. Run watches the store and binds new Pods in batches.
// FindNodes chooses nodes for volumes that are transferred. Nothing here talks to nodes. Start at Bind.
package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// eventSource is the source of the scheduler's Events. Tools look for kube-scheduler's name.
const eventSource = "default-scheduler"

// Result counts what happened to the unbound Pods.
type Result struct {
	Bound            int
	Bindings         []Binding
	Unschedulable    []Unschedulable
	Preempted        []Preempted
	gated            []*corev1.Pod
	waitsForForecast bool // some Pods are waiting for their predicted nodes
}

func (r Result) empty() bool { return r.Bound == 0 && len(r.Unschedulable) == 0 }

// Unschedulable is a Pod that fits on no node, with the reasons as kube-scheduler words them.
type Unschedulable struct {
	Pod     *corev1.Pod
	Message string

	nominatedNode string // the node that the Pod is nominated for; "" if there is none
	retryOn       clusterEvents
	awaitsData    bool // the Pod waits for work on a claim's data, which is no failure
	awaitsUser    bool // a Compose service waits for its volume's last user to stop, as in any update
}

// Bind places every Pod of tx that has no node: the highest priority first, then the oldest. For each Pod, it writes
// the binding or the reason that the Pod is unschedulable, and an Event. If a Pod failed for the same reason before,
// nothing is written. For a Pod that fits nowhere, it preempts Pods of lower priority if that makes room.
func Bind(tx *state.Txn, now time.Time) Result {
	pods := pendingPods(tx, nil)
	if len(pods) == 0 {
		return Result{}
	}
	return bindPods(tx, newUncachedView(tx), pods, now)
}

func hasPendingPods(r state.Reader) bool {
	for p := range state.ListBy(r, tables.PodsByNode, "") {
		if needsNode(p) {
			return true
		}
	}
	return false
}

// pendingPods returns the Pods that need a node, in scheduling order. It omits the Pods for which skip returns true.
func pendingPods(r state.Reader, skip func(*corev1.Pod) bool) []*corev1.Pod {
	var found []*corev1.Pod
	for p := range state.ListBy(r, tables.PodsByNode, "") {
		if needsNode(p) && (skip == nil || !skip(p)) {
			found = append(found, p)
		}
	}
	slices.SortStableFunc(found, compareQueueOrder)
	return found
}

func compareQueueOrder(a, b *corev1.Pod) int {
	return cmp.Or(
		cmp.Compare(priorityOf(b), priorityOf(a)),
		a.CreationTimestamp.Compare(b.CreationTimestamp.Time),
	)
}

func needsNode(p *corev1.Pod) bool {
	return p.Spec.NodeName == "" && p.DeletionTimestamp == nil && !podstatus.PodFinished(p)
}

// binder writes the scheduler's decisions to one transaction.
type binder struct {
	*clusterView
	tx            *state.Txn
	now           time.Time
	budgets       *podcontrol.Budgets
	requiredNodes []bool  // by node index: whether tx already requires the node
	expecting     []int32 // see expectsPods
	underPressure []int32 // see stayUnderPressure
	result        Result
	// isBurst omits the Events about success. Thousands of them would push all other Events out of the store.
	isBurst bool
}

// bindPods places the Pods in their order and writes the results to tx.
func bindPods(tx *state.Txn, v *clusterView, pods []*corev1.Pod, now time.Time) Result {
	v.current = tx
	b := &binder{
		clusterView:   v,
		tx:            tx,
		now:           now,
		budgets:       podcontrol.NewBudgets(tx),
		requiredNodes: make([]bool, len(v.nodes)),
		expecting:     v.indexesOf(expectsPods),
		underPressure: v.indexesOf(nodestate.HasPressureTaint),
		isBurst:       len(pods) >= maxPodsPerTxn,
	}
	for _, p := range pods {
		if len(p.Spec.SchedulingGates) > 0 {
			markGated(tx, p, now)
			b.result.gated = append(b.result.gated, p)
			continue
		}
		b.schedulePod(p)
	}
	b.budgets.Require(tx)
	return b.result
}

func (b *binder) schedulePod(p *corev1.Pod) {
	in := b.preFilter(p)
	if in.volumes != nil && in.volumes.awaitsData {
		b.waitForData(in)
		return
	}
	i, reasons := b.findNode(in)
	if i < 0 {
		b.postFilter(in, reasons)
		return
	}
	i = b.forecast.chooseNode(&b.nodeSet, p, in, i, b.now)
	if i < 0 {
		b.result.waitsForForecast = true
		return
	}
	i = int(b.avoidPull(in, int32(i)))
	node := b.requireNode(int32(i))
	b.reserve(i, in)
	if in.volumes != nil {
		in.volumes.bindClaims(b.tx, node, b.now)
	}
	bindPod(b.tx, p, node.Name, b.now)
	if !b.isBurst {
		message := fmt.Sprintf("Successfully assigned %s/%s to %s", p.Namespace, p.Name, node.Name)
		event.For(b.tx, p, eventSource, b.now).Normal("Scheduled", message)
	}
	b.result.Bound++
	b.result.Bindings = append(b.result.Bindings, Binding{p, node.Name})
}

// requireNode returns node i, and makes the transaction conflict if the node changes before it is applied.
func (b *binder) requireNode(i int32) *corev1.Node {
	if !b.requiredNodes[i] {
		b.requiredNodes[i] = true
		b.tx.Require(b.nodes[i].object)
	}
	return b.nodes[i].object
}

// bindPod binds p to a node.
func bindPod(tx *state.Txn, p *corev1.Pod, node string, now time.Time) {
	bound := *p // a shallow copy is enough: only these fields are replaced
	bound.Spec.NodeName = node
	tx.Update(&bound)
	bound.Status.NominatedNodeName = ""
	bound.Status.Conditions = withScheduledCondition(p, corev1.PodCondition{Status: corev1.ConditionTrue}, now)
	tx.SetStatus(&bound)
}

// markGated writes which scheduling gates p is waiting for.
func markGated(tx *state.Txn, p *corev1.Pod, now time.Time) {
	var names []string
	for _, gate := range p.Spec.SchedulingGates {
		names = append(names, gate.Name)
	}
	marked := *p
	marked.Status.Conditions = withScheduledCondition(p, corev1.PodCondition{
		Status:  corev1.ConditionFalse,
		Reason:  corev1.PodReasonSchedulingGated,
		Message: "waiting for a commit to remove its scheduling gates: " + strings.Join(names, ", "),
	}, now)
	tx.SetStatus(&marked)
}

// markUnschedulable records why a Pod has no node, unless its status says so already.
func markUnschedulable(tx *state.Txn, u Unschedulable, now time.Time) {
	p, message := u.Pod, u.Message
	reason := corev1.PodReasonUnschedulable
	if u.awaitsData {
		reason = podcontrol.ReasonWaitingForVolume
	}
	if i := scheduledConditionIndex(p); i >= 0 && p.Status.NominatedNodeName == u.nominatedNode {
		c := p.Status.Conditions[i]
		if c.Status == corev1.ConditionFalse && c.Reason == reason && c.Message == message {
			return
		}
	}
	marked := *p
	marked.Status.NominatedNodeName = u.nominatedNode
	marked.Status.Conditions = withScheduledCondition(p, corev1.PodCondition{
		Status:  corev1.ConditionFalse,
		Reason:  reason,
		Message: message,
	}, now)
	tx.SetStatus(&marked)
	if u.awaitsData {
		return // The claim's Events record the work.
	}
	if u.awaitsUser {
		event.For(tx, p, eventSource, now).Normal(podcontrol.ReasonWaitingForVolume, message)
		return
	}
	event.For(tx, p, eventSource, now).Warning("FailedScheduling", message)
}

// scheduledConditionIndex returns the index of the PodScheduled condition, or -1.
func scheduledConditionIndex(p *corev1.Pod) int {
	return slices.IndexFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodScheduled
	})
}

// withScheduledCondition returns a copy of p's conditions in which PodScheduled is c.
func withScheduledCondition(p *corev1.Pod, c corev1.PodCondition, now time.Time) []corev1.PodCondition {
	c.Type = corev1.PodScheduled
	c.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
	i := scheduledConditionIndex(p)
	if i < 0 {
		return append(slices.Clip(p.Status.Conditions), c)
	}
	hasWaited := podcontrol.IsWaitingForVolume(p) && c.Reason != podcontrol.ReasonWaitingForVolume
	if p.Status.Conditions[i].Status == c.Status && !hasWaited {
		c.LastTransitionTime = p.Status.Conditions[i].LastTransitionTime
	}
	conditions := slices.Clone(p.Status.Conditions)
	conditions[i] = c
	return conditions
}
