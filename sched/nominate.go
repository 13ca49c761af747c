package sched

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
)

// Preempted is a Pod that was told to stop, to make room for another.
type Preempted struct{ Victim, By *corev1.Pod }

// addNominee reserves room on node i for a Pod that waits for others to stop there.
func (v *View) addNominee(p *corev1.Pod, i int32) {
	r := newResident(p, v.memo.needs(p), i)
	r.nominee = true
	v.register(r)
	v.nominees = append(v.nominees, r)
}

// dropNominee gives up the room that is reserved for a Pod, if there is any.
func (v *View) dropNominee(p *corev1.Pod) {
	if p.Status.NominatedNodeName == "" {
		return
	}
	v.nominees = slices.DeleteFunc(v.nominees, func(r *resident) bool {
		if r.pod.UID == p.UID {
			v.hold(r, false)
		}
		return r.pod.UID == p.UID
	})
}

// holdAgainst makes the view show the reservations that p must respect: those of all other Pods that have at least its
// priority.
func (v *View) holdAgainst(p *corev1.Pod) {
	priority, nominated := priorityOf(p), p.Status.NominatedNodeName != ""
	for _, r := range v.nominees {
		v.hold(r, r.priority >= priority && !(nominated && r.pod.UID == p.UID))
	}
}

func (v *View) hold(r *resident, held bool) {
	if r.present == held {
		return
	}
	v.setPresent(r, held)
	v.rescore(r.node)
	v.forgetFailures()
}

// makeRoom deals with a Pod that fits on no node: it preempts other Pods if that helps, and writes the outcome.
func (b *binder) makeRoom(d *demand, why Reasons) {
	p := d.pod
	how := b.preempt(d, b.budgets)
	if b.route.defers(p, how.victims, b.now) {
		b.result.held = true
		return
	}
	u := Unschedulable{Pod: p, Message: why.message(len(b.nodes)) + b.where(d.storage), awaits: d.awaited()}
	b.dropNominee(p)
	switch {
	case how.possible:
		b.addNominee(p, how.node)
		b.evictAll(p, how)
		u.nominated = b.nodes[how.node].object.Name
		u.Message += " Waiting for Pods to stop on node " + u.nominated + "."
	case how.budget.Namespace == p.Namespace:
		u.awaits |= budgetChanged
		u.Message += " Preemption would violate PodDisruptionBudget " + how.budget.Name + "."
	case how.budget.Name != "":
		u.awaits |= budgetChanged
		u.Message += " Preemption would violate a PodDisruptionBudget of another namespace."
	}
	b.result.Unschedulable = append(b.result.Unschedulable, u)
	refuse(b.tx, u, b.now)
}

// evictAll tells the victims of p to stop.
func (b *binder) evictAll(p *corev1.Pod, how preemption) {
	if len(how.victims) == 0 {
		return
	}
	b.tx.Require(p) // Nothing is evicted for a Pod that has changed or is gone.
	node := b.require(how.node)
	var names []string
	for _, r := range how.victims {
		b.budgets.Refuse(r.pod) // A trial has shown that the budgets allow it. This counts it.
		evict(b.tx, r.pod, p, b.now)
		b.setPresent(r, false)
		r.terminating = true
		b.setPresent(r, true)
		names = append(names, nameSeenFrom(p, r.pod))
		b.result.Preempted = append(b.result.Preempted, Preempted{Victim: r.pod, By: p})
	}
	b.forgetFailures()
	event.Emit(b.tx, event.Event{
		About:   p,
		From:    component,
		Type:    corev1.EventTypeNormal,
		Reason:  "Preempting",
		Message: fmt.Sprintf("Preempting %s on node %s", strings.Join(names, ", "), node.Name),
	}, b.now)
}

// defers reports whether p should wait instead of preempting, because the forecast placed it without these victims.
// The room that the forecast counted on may be about to become free, for example if the commit deletes a workload.
func (r *route) defers(p *corev1.Pod, victims []*resident, now time.Time) bool {
	if r == nil {
		return false
	}
	series := seriesOf(p)
	return slices.ContainsFunc(victims, func(v *resident) bool { return !r.victims[v.pod.UID] }) &&
		slices.ContainsFunc(r.steps, func(s *step) bool { return !s.taken && s.series == series }) &&
		r.waits(series, now)
}

// evict marks a victim as terminating, with its own grace period, and records why.
func evict(tx *state.Txn, victim, by *corev1.Pod, now time.Time) {
	message := fmt.Sprintf("Preempted by %s on node %s", nameSeenFrom(victim, by), victim.Spec.NodeName)
	stopping := object.Terminating(victim, now)
	tx.Update(stopping)
	marked := *stopping
	marked.Status.Conditions = slices.DeleteFunc(slices.Clone(victim.Status.Conditions), isDisruption)
	marked.Status.Conditions = append(marked.Status.Conditions, corev1.PodCondition{
		Type:               corev1.DisruptionTarget,
		Status:             corev1.ConditionTrue,
		Reason:             corev1.PodReasonPreemptionByScheduler,
		Message:            message,
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
	})
	tx.SetStatus(&marked)
	event.Emit(tx, event.Event{
		About:   victim,
		From:    component,
		Type:    corev1.EventTypeNormal,
		Reason:  "Preempted",
		Message: message,
	}, now)
}

func isDisruption(c corev1.PodCondition) bool { return c.Type == corev1.DisruptionTarget }

// nameSeenFrom names the other Pod in a message about p. Those who may read p's namespace need not be allowed to read
// another, so a Pod from there is given by its uid.
func nameSeenFrom(p, other *corev1.Pod) string {
	if p.Namespace == other.Namespace {
		return "pod " + other.Name
	}
	return fmt.Sprintf("pod %s of another namespace", other.UID)
}
