package sched

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

// Preempted is a Pod that was evicted to make room for another.
type Preempted struct{ Victim, By *corev1.Pod }

// addNominatedPod reserves room on node i for a Pod that is waiting for its victims to terminate, or for its data.
func (v *clusterView) addNominatedPod(p *corev1.Pod, i int32) {
	if v.hasReservation(p) {
		return
	}
	pi := newPodInfo(p, v.cache.get(p), i)
	pi.nominated = true
	v.counts.registerPod(pi)
	v.nominatedPods = append(v.nominatedPods, pi)
}

// deleteNominatedPod releases the room that is reserved for a Pod, if there is any.
func (v *clusterView) deleteNominatedPod(p *corev1.Pod) {
	if p.Status.NominatedNodeName == "" {
		return
	}
	v.nominatedPods = slices.DeleteFunc(v.nominatedPods, func(pi *podInfo) bool {
		if pi.pod.UID == p.UID {
			v.setReserved(pi, false)
		}
		return pi.pod.UID == p.UID
	})
}

// applyNominations makes the view show the reservations that p must respect: the reservations of all other Pods with
// the same or a higher priority.
func (v *clusterView) applyNominations(p *corev1.Pod) {
	priority, nominated := priorityOf(p), p.Status.NominatedNodeName != ""
	for _, pi := range v.nominatedPods {
		v.setReserved(pi, pi.priority >= priority && !(nominated && pi.pod.UID == p.UID))
	}
}

func (v *clusterView) setReserved(pi *podInfo, reserved bool) {
	if pi.present == reserved {
		return
	}
	v.setPresent(pi, reserved)
	v.scorer.rescore(pi.node)
	v.clearFailures()
}

// postFilter handles a Pod that fits on no node: it preempts other Pods if that helps, and writes the outcome.
func (b *binder) postFilter(in *incomingPod, reasons failureReasons) {
	p := in.pod
	candidate := b.preemptor.findPreemption(in, b.budgets)
	if b.forecast.defersPreemption(p, candidate.victims, b.now) {
		b.result.waitsForForecast = true
		return
	}
	u := Unschedulable{
		Pod:     p,
		Message: b.describeFailure(in, reasons),
		retryOn: in.retryEvents(),
	}
	u.awaitsUser = reasons[reasonVolumeInUse] > 0 && p.Labels[object.ComposeServiceLabel] != ""
	b.deleteNominatedPod(p)
	switch {
	case candidate.possible:
		b.addNominatedPod(p, candidate.node)
		b.evictVictims(p, candidate)
		u.nominatedNode = b.nodes[candidate.node].object.Name
		u.Message += wording.For(p).Sprintf(" Waiting for %s to stop on node %s.", wording.Pods, u.nominatedNode)
	case candidate.blockingBudget.Namespace == p.Namespace:
		u.retryOn |= eventBudgetChanged
		u.Message += " Preemption would violate PodDisruptionBudget " + candidate.blockingBudget.Name + "."
	case candidate.blockingBudget.Name != "":
		u.retryOn |= eventBudgetChanged
		u.Message += " Preemption would violate a PodDisruptionBudget in another namespace."
	}
	b.result.Unschedulable = append(b.result.Unschedulable, u)
	markUnschedulable(b.tx, u, b.now)
}

// evictVictims evicts the victims of p.
func (b *binder) evictVictims(p *corev1.Pod, candidate preemption) {
	if len(candidate.victims) == 0 {
		return
	}
	b.tx.Require(p) // Nothing is evicted for a Pod that has changed or is gone.
	node := b.requireNode(candidate.node)
	var names []string
	for _, pi := range candidate.victims {
		b.budgets.TryEvict(pi.pod) // The dry run passed; this counts the eviction against the budgets.
		evict(b.tx, pi.pod, p, b.now)
		b.setPresent(pi, false)
		pi.terminating = true
		b.setPresent(pi, true)
		names = append(names, describeOtherPod(p, pi.pod))
		b.result.Preempted = append(b.result.Preempted, Preempted{Victim: pi.pod, By: p})
	}
	b.clearFailures()
	message := fmt.Sprintf("Preempting %s on node %s", strings.Join(names, ", "), node.Name)
	event.For(b.tx, p, eventSource, b.now).Normal("Preempting", message)
}

// evict marks a victim as terminating, with its own grace period, and records why.
func evict(tx *state.Txn, victim, preemptor *corev1.Pod, now time.Time) {
	message := fmt.Sprintf("Preempted by %s on node %s", describeOtherPod(victim, preemptor), victim.Spec.NodeName)
	terminating := podstatus.MarkTerminating(victim, now)
	tx.Update(terminating)
	marked := *terminating
	marked.Status.Conditions = slices.DeleteFunc(slices.Clone(victim.Status.Conditions), isDisruption)
	marked.Status.Conditions = append(marked.Status.Conditions, corev1.PodCondition{
		Type:               corev1.DisruptionTarget,
		Status:             corev1.ConditionTrue,
		Reason:             corev1.PodReasonPreemptionByScheduler,
		Message:            message,
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
	})
	tx.SetStatus(&marked)
	event.For(tx, victim, eventSource, now).Normal("Preempted", message)
}

func isDisruption(c corev1.PodCondition) bool { return c.Type == corev1.DisruptionTarget }

// describeOtherPod names the other Pod in a message about p. Users who can read p's namespace may have no access to
// other namespaces, so a Pod in another namespace is identified by its UID.
func describeOtherPod(p, other *corev1.Pod) string {
	if p.Namespace == other.Namespace {
		return "pod " + other.Name
	}
	return fmt.Sprintf("pod %s in another namespace", other.UID)
}
