package sched

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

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
	held          bool // some Pods wait for the nodes of a forecast
}

func (r Result) empty() bool { return r.Bound == 0 && len(r.Unschedulable) == 0 }

// Unschedulable is a Pod that fits on no node, with the reasons as kube-scheduler words them.
type Unschedulable struct {
	Pod     *corev1.Pod
	Message string
}

// Bind places every Pod of tx that has no node: the highest priority first, then the oldest. It writes the node, or why
// there is none, and an Event. If a Pod failed for the same reason before, nothing is written.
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
		cmp.Compare(ptr.Deref(b.Spec.Priority, 0), ptr.Deref(a.Spec.Priority, 0)),
		a.CreationTimestamp.Compare(b.CreationTimestamp.Time),
	)
}

func needsNode(p *corev1.Pod) bool {
	return p.Spec.NodeName == "" && p.DeletionTimestamp == nil &&
		!object.PodFinished(p) && len(p.Spec.SchedulingGates) == 0
}

// bind places the Pods in their order and writes the results to tx.
func bind(tx *state.Txn, v *View, pods []*corev1.Pod, now time.Time) Result {
	var result Result
	v.current = tx
	required := make([]bool, len(v.nodes))
	for _, p := range pods {
		d := v.demand(p)
		i, why := v.choose(d)
		if i < 0 {
			message := why.message(len(v.nodes)) + v.where(d.storage)
			result.Unschedulable = append(result.Unschedulable, Unschedulable{p, message})
			refuse(tx, p, message, now)
			continue
		}
		if i = v.route.steer(v, p, d, i, now); i < 0 {
			result.held = true
			continue
		}
		if !required[i] { // A node that changes before the transaction is applied makes it a conflict.
			required[i] = true
			tx.Require(v.nodes[i].object)
		}
		v.reserve(i, d)
		if d.storage != nil {
			d.storage.provide(tx, v.nodes[i].object, now)
		}
		assign(tx, p, v.nodes[i].object.Name, now)
		result.Bound++
		result.Bindings = append(result.Bindings, Binding{p, v.nodes[i].object.Name})
	}
	return result
}

// assign binds p to a node.
func assign(tx *state.Txn, p *corev1.Pod, node string, now time.Time) {
	bound := *p // a shallow copy is enough: only these fields are replaced
	bound.Spec.NodeName = node
	tx.Update(&bound)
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

// refuse writes why p has no node, unless its status says so already.
func refuse(tx *state.Txn, p *corev1.Pod, message string, now time.Time) {
	if i := scheduledAt(p); i >= 0 {
		c := p.Status.Conditions[i]
		if c.Status == corev1.ConditionFalse && c.Message == message {
			return
		}
	}
	refused := *p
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
