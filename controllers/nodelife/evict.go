package nodelife

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// burst is how many Pods one transaction evicts at most.
	burst = 250
	// rateDivisor limits the rate of evictions from lost nodes: each second they begin on at most 1/rateDivisor of all
	// nodes, or on one node in smaller clusters.
	rateDivisor = 100
)

// Reasons of Events.
const (
	reasonEvicted = "TaintManagerEviction"
	reasonWaiting = "DrainWaits" // budgets keep Pods on a drained node
	reasonHeld    = "MayStillRun"
	reasonSilent  = "NodeNotReady"
	reasonPaused  = "TooManyNodesNotReady"
	reasonResumed = "EnoughNodesReady"
)

// namesShown is how many Pods the Event of a waiting drain names.
const namesShown = 5

var evictionsKey = state.Key{Name: "evictions"}

// evictions returns the controller that evicts Pods from nodes whose NoExecute taints they no longer tolerate. It looks
// at all nodes together, since much depends on how many are lost.
func (l *lifecycle) evictions() engine.Controller {
	return engine.Controller{
		Name: "evictions",
		Triggers: []engine.Trigger{
			engine.Each(engine.To[*corev1.Node](evictionsKey)),
			engine.Each(engine.To[*object.Cluster](evictionsKey)),
			engine.Each(engine.To[*policyv1.PodDisruptionBudget](evictionsKey)),
			engine.EachMany(ofTaintedNode),
		},
		Reconcile: l.evict,
	}
}

// ofTaintedNode adds the key for Pods on nodes with a NoExecute taint.
func ofTaintedNode(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
	if node, ok := state.Get[*corev1.Node](r, state.Key{Name: pod.Spec.NodeName}); ok && hasNoExecute(node) {
		add(evictionsKey)
	}
}

func hasNoExecute(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool {
		return t.Effect == corev1.TaintEffectNoExecute
	})
}

func (l *lifecycle) evict(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
	all := countNodes(tx)
	from, allowed := brake(tx, all, now)
	if trusted := l.beats.trusted(); trusted.After(from) {
		from = trusted
	}
	p := &pass{
		tx:         tx,
		now:        now,
		evictAfter: evictAfter(tx),
		budgets:    podcontrol.NewBudgets(tx),
		allowed:    allowed,
	}
	defer p.budgets.Require(tx)
	pace := pacer{gap: time.Second / time.Duration(max(all.joined/rateDivisor, 1)), nextStart: from}
	slices.SortStableFunc(all.tainted, func(a, b *corev1.Node) int { return lostSince(a).Compare(lostSince(b)) })
	for _, node := range all.tainted {
		p.from, p.delay = from, 0
		if isLost(node) { // otherwise its taint is about to be removed, or Git declares it
			p.from, p.delay = pace.next(lostSince(node))
		}
		p.node(node)
		if p.evicted >= burst {
			return engine.Soon, nil
		}
	}
	return p.again, nil
}

// pacer spreads evictions from lost nodes over time: they begin on one node after the other, with a gap in between.
type pacer struct {
	gap       time.Duration
	nextStart time.Time // when evictions may begin on the next node
	nextLost  time.Time // a node lost at this time or later need not be delayed
}

// next returns when evictions may begin on a node that was lost at since, and by how much its Pods' deadlines are
// delayed. It must be called in the order in which the nodes were lost. Then no node waits for one lost later.
func (p *pacer) next(since time.Time) (from time.Time, delay time.Duration) {
	from = p.nextStart
	delay = max(p.nextLost.Sub(since), 0)
	p.nextStart = from.Add(p.gap)
	p.nextLost = since.Add(delay + p.gap)
	return from, delay
}

// lostSince returns when a node was declared lost, or the zero time if it was not.
func lostSince(node *corev1.Node) time.Time {
	for i := range node.Spec.Taints {
		if t := &node.Spec.Taints[i]; meansLost(t) && t.TimeAdded != nil {
			return t.TimeAdded.Time
		}
	}
	return time.Time{}
}

// evictAfter returns the cluster's setting of that name.
func evictAfter(r state.Reader) time.Duration {
	if cluster := tables.Cluster(r); cluster != nil && cluster.Spec.EvictAfter != nil {
		return cluster.Spec.EvictAfter.Duration
	}
	return kube.DefaultEvictAfter
}

func isLost(node *corev1.Node) bool { return !object.NodeReady(node) }

// pass evicts the Pods of tainted nodes whose time has come, in one transaction.
type pass struct {
	tx         *state.Txn
	now        time.Time
	evictAfter time.Duration
	budgets    *podcontrol.Budgets
	evicted    int           // Pods so far
	again      time.Duration // until the next Pod's deadline; 0 if there is none

	// These are for lost nodes:
	allowed bool          // evictions are not paused
	from    time.Time     // when evictions may begin on the current node
	delay   time.Duration // added to the deadlines of the current node's Pods
}

// node evicts the Pods of one node.
func (p *pass) node(node *corev1.Node) {
	var waiting []string
	for pod := range state.ListBy(p.tx, tables.PodsByNode, node.Name) {
		at, why, leaves := deadline(pod, node.Spec.Taints, p.evictAfter)
		terminating := pod.DeletionTimestamp != nil
		switch {
		case outOfService(node) && (leaves || terminating):
			p.evictFromGone(node, pod, at)
		case !leaves || terminating && !object.Silent(node):
		case meansLost(why):
			p.evictFromLost(node, pod, at)
		default:
			if budget := p.drain(node, pod, why, at); budget != "" {
				waiting = append(waiting, fmt.Sprintf("%s (%s)", pod.Name, budget))
			}
		}
		if p.evicted >= burst {
			return
		}
	}
	if len(waiting) > 0 {
		p.reportWaiting(node, waiting)
	}
}

// reportWaiting emits an Event that names the Pods that block a drain, at most once a minute. Evictions resume when a
// budget changes.
func (p *pass) reportWaiting(node *corev1.Node, waiting []string) {
	for e := range state.ListBy(p.tx, tables.EventsByObject, string(node.UID)) {
		if e.Reason == reasonWaiting && p.now.Sub(e.LastTimestamp.Time) < time.Minute {
			return
		}
	}
	event.Emit(p.tx, event.Event{
		About:  node,
		From:   component,
		Type:   corev1.EventTypeNormal,
		Reason: reasonWaiting,
		Message: fmt.Sprintf("%d Pods stay until a PodDisruptionBudget lets them go: %s", len(waiting),
			strings.Join(waiting[:min(len(waiting), namesShown)], ", ")),
	}, p.now)
}

// evictFromLost evicts a Pod from a lost node.
func (p *pass) evictFromLost(node *corev1.Node, pod *corev1.Pod, at time.Time) {
	at = at.Add(p.delay)
	if at.Before(p.from) {
		at = p.from
	}
	switch {
	case !p.allowed: // The end of the pause updates the Cluster, which triggers another pass.
	case p.isLater(at):
	case object.Silent(node):
		p.evictFromSilent(node, pod)
	default:
		p.terminate(pod, "node "+node.Name+" is not Ready")
	}
}

// drain evicts a Pod for a taint that Git declares. It returns the name of a budget that blocks the eviction, or "".
func (p *pass) drain(node *corev1.Node, pod *corev1.Pod, why *corev1.Taint, at time.Time) (budget string) {
	if pod.DeletionTimestamp != nil || p.isLater(at) {
		return ""
	}
	if budget := p.budgets.Refuse(pod); budget != "" {
		return budget
	}
	const message = "node %s has the taint %s, which the Pod does not tolerate"
	p.terminate(pod, fmt.Sprintf(message, node.Name, why.ToString()))
	return ""
}

// isLater reports whether a deadline is in the future. If so, it schedules the next pass by then.
func (p *pass) isLater(at time.Time) bool {
	wait := at.Sub(p.now)
	if wait > 0 && (p.again == 0 || wait < p.again) {
		p.again = wait
	}
	return wait > 0
}

// terminate asks the Pod's node to stop it.
func (p *pass) terminate(pod *corev1.Pod, why string) {
	p.report(pod, why)
	podcontrol.Delete(p.tx, pod, p.now)
	terminating, ok := state.Get[*corev1.Pod](p.tx, state.KeyOf(pod))
	if !ok {
		return
	}
	terminating = terminating.DeepCopy()
	terminating.Status.Conditions = append(terminating.Status.Conditions, corev1.PodCondition{
		Type:               corev1.DisruptionTarget,
		Status:             corev1.ConditionTrue,
		Reason:             "DeletionByTaintManager",
		Message:            why,
		LastTransitionTime: metav1.NewTime(p.now.Truncate(time.Second)),
	})
	p.tx.SetStatus(terminating)
}

// report counts the Pod as evicted and emits an Event that tells why.
func (p *pass) report(pod *corev1.Pod, why string) {
	p.evicted++
	event.Emit(p.tx, event.Event{
		About:   pod,
		From:    component,
		Type:    corev1.EventTypeWarning,
		Reason:  reasonEvicted,
		Message: "Evicted: " + why,
	}, p.now)
}
