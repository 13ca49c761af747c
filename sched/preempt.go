package sched

import (
	"cmp"
	"math"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// preemptor finds the Pods to evict for a Pod that fits on no node.
type preemptor struct {
	nodeSet
	reader      state.Reader
	minPriority int32                        // the lowest priority of any Pod on a node
	failures    map[preemptionKey]preemption // Pods that preemption could not help
	bypassing   map[types.UID]bool           // see bypassesScheduler; by owner, or by Pod if it has none
}

func newPreemptor(r state.Reader, nodes nodeSet) preemptor {
	return preemptor{
		nodeSet:     nodes,
		reader:      r,
		minPriority: math.MaxInt32,
		failures:    map[preemptionKey]preemption{},
		bypassing:   map[types.UID]bool{},
	}
}

// preemption is a way to make room for a Pod, or the reason why there is none.
type preemption struct {
	possible       bool
	node           int32
	victims        []*podInfo // empty if it is enough to wait for Pods that are terminating already
	blockingBudget state.Key  // a budget that prevents the preemption, if possible is false; may be zero
}

// preemptionCost ranks preemptions. The first field that differs decides, and the lower value wins.
type preemptionCost struct {
	maxPriority  int64 // the highest priority of a victim
	prioritySum  int64 // the sum of the victims' priorities, shifted so that none is negative
	victims      int
	notNominated int // 0 on the node for which the Pod is nominated already, otherwise 1
	siblings     int // Pods of the same owner on the node
}

func (c preemptionCost) less(o preemptionCost) bool {
	return cmp.Or(
		cmp.Compare(c.maxPriority, o.maxPriority),
		cmp.Compare(c.prioritySum, o.prioritySum),
		cmp.Compare(c.victims, o.victims),
		cmp.Compare(c.notNominated, o.notNominated),
		cmp.Compare(c.siblings, o.siblings),
	) < 0
}

// withVictim returns the cost with one more victim.
func (c preemptionCost) withVictim(priority int32) preemptionCost {
	c.maxPriority = max(c.maxPriority, int64(priority))
	c.prioritySum += int64(priority) - math.MinInt32
	c.victims++
	return c
}

// preemptionKey is the same for Pods for which preemption has the same result.
type preemptionKey struct {
	failureKey
	priority int32
}

// findPreemption returns the cheapest way to make room for a Pod that fits on no node. Ties go to the first node by
// name. It changes neither the view nor the budgets.
func (p *preemptor) findPreemption(in *incomingPod, budgets *podcontrol.Budgets) preemption {
	priority := priorityOf(in.pod)
	never := ptr.Deref(in.pod.Spec.PreemptionPolicy, corev1.PreemptLowerPriority) == corev1.PreemptNever
	if never || priority <= p.minPriority {
		return preemption{}
	}
	key := preemptionKey{in.failureKey(), priority}
	if known, ok := p.failures[key]; ok {
		return known
	}
	best := p.cheapestPreemption(in, budgets)
	if !best.possible && in.cacheable() {
		p.failures[key] = best
	}
	return best
}

func (p *preemptor) cheapestPreemption(in *incomingPod, budgets *podcontrol.Budgets) preemption {
	var best preemption
	var lowest preemptionCost
	for _, i := range p.candidateNodes(in) {
		base, lowerBound, worthTrying := p.estimateCost(i, in)
		if !worthTrying || best.possible && !lowerBound.less(lowest) {
			continue
		}
		found := p.selectVictimsOnNode(i, in, budgets)
		if !found.possible {
			best.blockingBudget = cmp.Or(best.blockingBudget, found.blockingBudget)
			continue
		}
		for _, victim := range found.victims {
			base = base.withVictim(victim.priority)
		}
		if !best.possible || base.less(lowest) {
			best, lowest = found, base
		}
	}
	return best
}

// estimateCost returns the cost of node i without any victim, and a lower bound of its real cost. ok is false if no Pod
// there can be preempted for the incoming Pod.
func (p *preemptor) estimateCost(i int32, in *incomingPod) (base, lowerBound preemptionCost, ok bool) {
	n := &p.nodes[i]
	base = preemptionCost{maxPriority: math.MinInt64}
	if n.object.Name != in.pod.Status.NominatedNodeName {
		base.notNominated = 1
	}
	priority := priorityOf(in.pod)
	lowest, hasTerminating := priority, false
	var largest [numResources]int64 // the largest request of any lower-priority Pod, per resource
	for _, pi := range n.pods {
		switch {
		case !pi.present:
		case pi.terminating:
			hasTerminating = true
		case pi.priority < priority:
			lowest = min(lowest, pi.priority)
			for resource, amount := range pi.requirements.requests {
				largest[resource] = max(largest[resource], amount)
			}
		case in.defaultSpread && in.owner != "" && ownerOf(pi.pod) == in.owner:
			base.siblings++
		}
	}
	if hasTerminating {
		return base, base, true
	}
	lowerBound = base
	for range n.minVictims(in, largest) {
		lowerBound = lowerBound.withVictim(lowest)
	}
	return base, lowerBound, lowest < priority
}

// minVictims returns a lower bound for the number of Pods that must leave the node, if no Pod requests more than
// largest.
func (n *nodeInfo) minVictims(in *incomingPod, largest [numResources]int64) int {
	count := int64(1)
	for resource, amount := range largest {
		if amount > 0 && n.isInsufficient(in, resource) {
			count = max(count, (in.requests[resource]-n.free[resource]-1)/amount+1)
		}
	}
	return int(min(count, int64(len(n.pods))))
}

// mayEvict reports whether the incoming Pod may preempt pi, ignoring budgets.
func (p *preemptor) mayEvict(pi *podInfo, in *incomingPod) bool {
	if pi.priority >= priorityOf(in.pod) || pi.pod.Spec.NodeName == "" {
		return false
	}
	if object.IsDaemonPod(pi.pod) {
		return false // Its replacement could go to no other node, so the DaemonSet would never be available again.
	}
	hasAffinity := in.interPod != nil && len(in.interPod.affinity) > 0
	if hasAffinity && selectsPod(p.reader, pi.pod, in.interPod.affinity[0].selectors...) {
		return false // The incoming Pod's required affinity depends on this Pod.
	}
	return !p.bypassesScheduler(pi.pod)
}

// bypassesScheduler reports whether a Pod's manifest sets nodeName. Preempting such a Pod frees nothing, because its
// replacement appears on the same node immediately.
func (p *preemptor) bypassesScheduler(pod *corev1.Pod) bool {
	key := cmp.Or(ownerOf(pod), pod.UID)
	if _, known := p.bypassing[key]; !known {
		p.bypassing[key] = declaredNode(p.reader, pod) != ""
	}
	return p.bypassing[key]
}

// declaredNode returns the nodeName in the manifest from which a replacement of the Pod would be created.
func declaredNode(r state.Reader, p *corev1.Pod) string {
	if ownerOf(p) != "" {
		if controller, _ := tables.Owners(r, p); controller != nil {
			return object.KindOf(controller).Workload.Template(controller).Spec.NodeName
		}
		return ""
	}
	return tables.DeclaredNode(r, p)
}
