package nodelifecycle

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// burst is the maximum number of Pods that one transaction evicts, or prepares to evict.
	burst = 250
	// rateDivisor limits the rate of evictions from NotReady nodes: each second, evictions begin on at most
	// 1/rateDivisor of all nodes, or on one node in smaller clusters.
	rateDivisor = 100
	// spareInterval is how often a scale-down checks whether a Pod's successor is Ready. No trigger fires for that.
	spareInterval = 2 * time.Second
)

// Reasons of Events.
const (
	reasonEvicted      = "TaintManagerEviction"
	reasonDrainBlocked = "DrainWaits" // budgets keep Pods on a drained node
	reasonMayStillRun  = "MayStillRun"
	reasonNodeNotReady = podstatus.ReasonNodeNotReady
	reasonPaused       = "TooManyNodesNotReady"
	reasonResumed      = "EnoughNodesReady"
)

// maxNamesInMessage is the maximum number of Pods listed in the Event about a blocked drain.
const maxNamesInMessage = 5

var evictionsKey = state.Key{Name: "evictions"}

// taintEvictionController returns the controller that evicts Pods that no longer tolerate a NoExecute taint of their
// node. It looks at all nodes together, since pausing and rate limiting depend on how many nodes are not Ready.
func (l *lifecycle) taintEvictionController() engine.Controller {
	return engine.Controller{
		Name: "evictions",
		Triggers: []engine.Trigger{
			engine.Each(engine.FixedKey[*corev1.Node](evictionsKey)),
			engine.Each(engine.FixedKey[*object.Cluster](evictionsKey)),
			engine.Each(engine.FixedKey[*policyv1.PodDisruptionBudget](evictionsKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*object.VolumeTask](evictionsKey)),
			engine.Each(engine.FixedKey[*corev1.PersistentVolumeClaim](evictionsKey)),
			engine.EachMany(addIfNodeTainted),
			engine.EachMany(addIfSuccessor),
		},
		Reconcile: l.evict,
	}
}

// addIfNodeTainted adds the key for Pods on nodes with a NoExecute taint, or under pressure.
func addIfNodeTainted(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: pod.Spec.NodeName})
	if ok && (hasNoExecute(node) || nodestate.HasPressureTaint(node)) {
		add(evictionsKey)
	}
}

func hasNoExecute(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool {
		return t.Effect == corev1.TaintEffectNoExecute
	})
}

func (l *lifecycle) evict(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
	counts := countNodes(tx)
	notBefore, allowed := syncEvictionPause(tx, counts, now)
	if graceEnd := l.heartbeats.startupGraceEnd(); graceEnd.After(notBefore) {
		notBefore = graceEnd
	}
	p := &evictionPass{
		tx:         tx,
		now:        now,
		evictAfter: evictAfter(tx),
		budgets:    podcontrol.NewBudgets(tx),
		allowed:    allowed,
		place:      l.placeSuccessors(tx, now),
	}
	defer p.budgets.Require(tx)
	p.keepUndrainedPods()
	limiter := evictionRateLimiter{
		interval:  time.Second / time.Duration(max(counts.joined/rateDivisor, 1)),
		nextStart: notBefore,
	}
	slices.SortStableFunc(counts.tainted, func(a, b *corev1.Node) int {
		return notReadySince(a).Compare(notReadySince(b))
	})
	for _, node := range counts.tainted {
		p.notBefore, p.delay = notBefore, 0
		if !object.NodeReady(node) { // otherwise its taint is about to be removed, or Git declares it
			p.notBefore, p.delay = limiter.next(notReadySince(node))
		}
		p.evictFromNode(node)
		if p.changed >= burst {
			return engine.Soon, nil
		}
	}
	for _, node := range counts.underPressure {
		p.relievePressure(node)
	}
	return p.again, nil
}

// evictionRateLimiter spreads evictions from NotReady nodes over time: they begin on one node at a time, an interval
// apart.
type evictionRateLimiter struct {
	interval     time.Duration
	nextStart    time.Time // when evictions may begin on the next node
	nextNotReady time.Time // a node that failed at this time or later need not be delayed
}

// next returns when evictions may begin on a node that stopped being Ready at since, and by how much its Pods'
// deadlines are delayed. It must be called in the order in which the nodes failed, so that no node waits for a node
// that failed later.
func (l *evictionRateLimiter) next(since time.Time) (notBefore time.Time, delay time.Duration) {
	notBefore = l.nextStart
	delay = max(l.nextNotReady.Sub(since), 0)
	l.nextStart = notBefore.Add(l.interval)
	l.nextNotReady = since.Add(delay + l.interval)
	return notBefore, delay
}

// notReadySince returns when a node was tainted as not ready or unreachable, or the zero time if it was not.
func notReadySince(node *corev1.Node) time.Time {
	for i := range node.Spec.Taints {
		if t := &node.Spec.Taints[i]; podcontrol.IsReadinessTaint(t) && t.TimeAdded != nil {
			return t.TimeAdded.Time
		}
	}
	return time.Time{}
}

// evictAfter returns the Cluster's spec.evictAfter, or the default.
func evictAfter(r state.Reader) time.Duration {
	if cluster := tables.Cluster(r); cluster != nil && cluster.Spec.EvictAfter != nil {
		return cluster.Spec.EvictAfter.Duration
	}
	return object.DefaultEvictAfter
}

// evictionPass evicts the Pods of tainted nodes whose tolerations have expired, in one transaction.
type evictionPass struct {
	tx         *state.Txn
	now        time.Time
	evictAfter time.Duration
	budgets    *podcontrol.Budgets
	changed    int           // number of Pods evicted or annotated so far
	again      time.Duration // delay until the next Pod's deadline; 0 if there is none
	place      podcontrol.Placer

	// These fields apply only to NotReady nodes:
	allowed   bool          // evictions are not paused
	notBefore time.Time     // when evictions may begin on the current node
	delay     time.Duration // added to the deadlines of the current node's Pods
}

// evictFromNode evicts the Pods of one node.
func (p *evictionPass) evictFromNode(node *corev1.Node) {
	var blocked []string
	for _, pod := range inPlacementOrder(state.ListBy(p.tx, tables.PodsByNode, node.Name)) {
		deadline, taint, mustEvict := evictionDeadline(pod, node.Spec.Taints, p.evictAfter)
		terminating := pod.DeletionTimestamp != nil
		switch {
		case volumes.IsOutOfService(node) && (mustEvict || terminating):
			p.evictFromOutOfService(node, pod, deadline)
		case !mustEvict || terminating && !object.NodeUnreachable(node):
		case podcontrol.IsReadinessTaint(taint):
			p.evictFromNotReady(node, pod, taint, deadline)
		default:
			if budget := p.evictForTaint(node, pod, taint, deadline); budget != "" {
				blocked = append(blocked, fmt.Sprintf("%s (%s)", pod.Name, budget))
			}
		}
		if p.changed >= burst {
			return
		}
	}
	if len(blocked) > 0 {
		p.reportBlockedDrain(node, blocked)
	}
}

// reportBlockedDrain emits an Event that names the Pods that block a drain, at most once a minute. Evictions resume
// when a budget changes.
func (p *evictionPass) reportBlockedDrain(node *corev1.Node, blocked []string) {
	events := event.For(p.tx, node, component, p.now)
	isRecent := func(e *corev1.Event) bool {
		return e.Reason == reasonDrainBlocked && p.now.Sub(e.LastTimestamp.Time) < time.Minute
	}
	if events.Has(isRecent) {
		return
	}
	message := fmt.Sprintf("Cannot evict %d Pods without violating a PodDisruptionBudget: %s", len(blocked),
		strings.Join(blocked[:min(len(blocked), maxNamesInMessage)], ", "))
	events.Normal(reasonDrainBlocked, message)
}

// evictFromNotReady evicts a Pod from a NotReady node.
func (p *evictionPass) evictFromNotReady(node *corev1.Node, pod *corev1.Pod, taint *corev1.Taint, deadline time.Time) {
	deadline = deadline.Add(p.delay)
	if deadline.Before(p.notBefore) {
		deadline = p.notBefore
	}
	switch {
	case !p.allowed: // The end of the pause updates the Cluster, which triggers another pass.
	case p.deferUntil(deadline):
	case !isEvictionRequested(node, pod, taint) && p.keepIrreplaceable(node, pod):
	case object.NodeUnreachable(node):
		p.evictFromUnreachable(node, pod)
	default:
		p.terminate(pod, "node "+node.Name+" is not Ready")
	}
}

// evictForTaint evicts a Pod for a taint that Git declares. It returns the name of a budget that blocks the eviction,
// or "".
func (p *evictionPass) evictForTaint(
	node *corev1.Node, pod *corev1.Pod, taint *corev1.Taint, deadline time.Time,
) (budget string) {
	if pod.DeletionTimestamp != nil || p.deferUntil(deadline) {
		return ""
	}
	if !object.NodeUnreachable(node) && podcontrol.IsMoving(p.tx, pod) {
		return "" // Package volumetask evicts it once its volumes are copied.
	}
	if taint.Key == object.ScaleDownTaint && !podcontrol.CanSpare(p.tx, pod) {
		p.deferUntil(p.now.Add(spareInterval))
		return ""
	}
	if budget := p.budgets.DryRun().TryEvict(pod); budget != "" {
		return budget
	}
	isDrain := podcontrol.IsDrainTaint(taint)
	if isDrain && !p.prepareDrain(node, pod) || !isDrain && !p.prepareSuccessor(pod) {
		return ""
	}
	p.budgets.TryEvict(pod) // the dry run has succeeded
	const message = "node %s has the taint %s, which the %s does not tolerate"
	p.terminate(pod, wording.For(pod).Sprintf(message, node.Name, taint.ToString(), wording.Pod))
	return ""
}

// deferUntil reports whether a deadline is in the future. If so, it schedules another pass no later than the deadline.
func (p *evictionPass) deferUntil(deadline time.Time) bool {
	wait := deadline.Sub(p.now)
	p.again = engine.Sooner(p.again, wait)
	return wait > 0
}

// terminate asks the Pod's node to stop it.
func (p *evictionPass) terminate(pod *corev1.Pod, why string) {
	p.recordEviction(pod, why)
	cause := corev1.PodCondition{Type: corev1.DisruptionTarget, Reason: "DeletionByTaintManager", Message: why}
	podcontrol.DeleteBecause(p.tx, pod, cause, p.now)
}

// recordEviction counts the Pod as evicted and emits an Event with the reason.
func (p *evictionPass) recordEviction(pod *corev1.Pod, why string) {
	p.changed++
	message := fmt.Sprintf("Marking for deletion %s: %s", wording.Name(pod), why)
	event.For(p.tx, pod, component, p.now).Warning(reasonEvicted, message)
}
