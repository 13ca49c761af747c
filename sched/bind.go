package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// component is the source of the scheduler's Events. Tools look for kube-scheduler's name.
const component = "default-scheduler"

// Result counts what happened to the unbound Pods.
type Result struct {
	Bound         int
	Bindings      []Binding
	Unschedulable []Unschedulable
	Preempted     []Preempted
	gated         []*corev1.Pod
	held          bool // some Pods wait for the nodes of a forecast
}

func (r Result) empty() bool { return r.Bound == 0 && len(r.Unschedulable) == 0 }

// Unschedulable is a Pod that fits on no node, with the reasons as kube-scheduler words them.
type Unschedulable struct {
	Pod     *corev1.Pod
	Message string

	nominated string // the node on which room is being made for it; "" if there is none
	awaits    news
}

// Bind places every Pod of tx that has no node: the highest priority first, then the oldest. It writes the node, or why
// there is none, and an Event. If a Pod failed for the same reason before, nothing is written. For a Pod that fits
// nowhere, it preempts Pods of lower priority if that makes room.
func Bind(tx *state.Txn, now time.Time) Result {
	pods := pending(tx, nil)
	if len(pods) == 0 {
		return Result{}
	}
	return bind(tx, NewView(tx), pods, now)
}

// pending returns the Pods that need a node, in the order in which they are placed, without those that skip returns
// true for.
func pending(r state.Reader, skip func(*corev1.Pod) bool) []*corev1.Pod {
	var found []*corev1.Pod
	for p := range state.ListBy(r, tables.PodsByNode, "") {
		if needsNode(p) && (skip == nil || !skip(p)) {
			found = append(found, p)
		}
	}
	slices.SortStableFunc(found, placedBefore)
	return found
}

func placedBefore(a, b *corev1.Pod) int {
	return cmp.Or(
		cmp.Compare(priorityOf(b), priorityOf(a)),
		a.CreationTimestamp.Compare(b.CreationTimestamp.Time),
	)
}

func needsNode(p *corev1.Pod) bool {
	return p.Spec.NodeName == "" && p.DeletionTimestamp == nil && !object.PodFinished(p)
}

// binder writes the scheduler's decisions to one transaction.
type binder struct {
	*View
	tx       *state.Txn
	now      time.Time
	budgets  *podcontrol.Budgets
	required []bool // by node
	result   Result
}

// bind places the Pods in their order and writes the results to tx.
func bind(tx *state.Txn, v *View, pods []*corev1.Pod, now time.Time) Result {
	v.current = tx
	b := &binder{
		View:     v,
		tx:       tx,
		now:      now,
		budgets:  podcontrol.NewBudgets(tx),
		required: make([]bool, len(v.nodes)),
	}
	for _, p := range pods {
		if len(p.Spec.SchedulingGates) > 0 {
			markGated(tx, p, now)
			b.result.gated = append(b.result.gated, p)
			continue
		}
		b.place(p)
	}
	b.budgets.Require(tx)
	return b.result
}

func (b *binder) place(p *corev1.Pod) {
	d := b.demand(p)
	i, why := b.choose(d)
	if i < 0 {
		b.makeRoom(d, why)
		return
	}
	if i = b.route.steer(b.View, p, d, i, b.now); i < 0 {
		b.result.held = true
		return
	}
	node := b.require(int32(i))
	b.reserve(i, d)
	if d.storage != nil {
		d.storage.provide(b.tx, node, b.now)
	}
	assign(b.tx, p, node.Name, b.now)
	b.result.Bound++
	b.result.Bindings = append(b.result.Bindings, Binding{p, node.Name})
}

// require returns node i, and makes the transaction conflict if the node changes before it is applied.
func (b *binder) require(i int32) *corev1.Node {
	if !b.required[i] {
		b.required[i] = true
		b.tx.Require(b.nodes[i].object)
	}
	return b.nodes[i].object
}

// assign binds p to a node.
func assign(tx *state.Txn, p *corev1.Pod, node string, now time.Time) {
	bound := *p // a shallow copy is enough: only these fields are replaced
	bound.Spec.NodeName = node
	tx.Update(&bound)
	bound.Status.NominatedNodeName = ""
	bound.Status.Conditions = withScheduled(p, corev1.PodCondition{Status: corev1.ConditionTrue}, now)
	tx.SetStatus(&bound)
	event.Emit(tx, event.Event{
		About:   p,
		From:    component,
		Type:    corev1.EventTypeNormal,
		Reason:  "Scheduled",
		Message: fmt.Sprintf("Successfully assigned %s/%s to %s", p.Namespace, p.Name, node),
	}, now)
}

// markGated writes which scheduling gates p is waiting for.
func markGated(tx *state.Txn, p *corev1.Pod, now time.Time) {
	var names []string
	for _, gate := range p.Spec.SchedulingGates {
		names = append(names, gate.Name)
	}
	marked := *p
	marked.Status.Conditions = withScheduled(p, corev1.PodCondition{
		Status:  corev1.ConditionFalse,
		Reason:  corev1.PodReasonSchedulingGated,
		Message: "waiting for a commit to remove its scheduling gates: " + strings.Join(names, ", "),
	}, now)
	tx.SetStatus(&marked)
}

// refuse writes why a Pod has no node, unless its status says so already.
func refuse(tx *state.Txn, u Unschedulable, now time.Time) {
	p, message := u.Pod, u.Message
	if i := scheduledAt(p); i >= 0 && p.Status.NominatedNodeName == u.nominated {
		c := p.Status.Conditions[i]
		if c.Status == corev1.ConditionFalse && c.Message == message {
			return
		}
	}
	refused := *p
	refused.Status.NominatedNodeName = u.nominated
	refused.Status.Conditions = withScheduled(p, corev1.PodCondition{
		Status:  corev1.ConditionFalse,
		Reason:  corev1.PodReasonUnschedulable,
		Message: message,
	}, now)
	tx.SetStatus(&refused)
	event.Emit(tx, event.Event{
		About:   p,
		From:    component,
		Type:    corev1.EventTypeWarning,
		Reason:  "FailedScheduling",
		Message: message,
	}, now)
}

// scheduledAt returns the index of the condition PodScheduled, or -1.
func scheduledAt(p *corev1.Pod) int {
	return slices.IndexFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodScheduled
	})
}

// withScheduled returns a copy of p's conditions in which PodScheduled is c.
func withScheduled(p *corev1.Pod, c corev1.PodCondition, now time.Time) []corev1.PodCondition {
	c.Type = corev1.PodScheduled
	c.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
	i := scheduledAt(p)
	if i < 0 {
		return append(slices.Clip(p.Status.Conditions), c)
	}
	if p.Status.Conditions[i].Status == c.Status {
		c.LastTransitionTime = p.Status.Conditions[i].LastTransitionTime
	}
	conditions := slices.Clone(p.Status.Conditions)
	conditions[i] = c
	return conditions
}
