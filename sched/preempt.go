package sched

import (
	"cmp"
	"encoding/json"
	"math"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// preemption is a way to make room for a Pod, or the reason why there is none.
type preemption struct {
	possible bool
	node     int32
	victims  []*resident // empty if it is enough to wait for Pods that are terminating already
	budget   state.Key   // if it is not possible: a budget that stands in the way; zero if none does
}

// cost ranks preemptions. The first field that differs decides, and the lower value wins.
type cost struct {
	highest   int64 // the highest priority of a victim
	sum       int64 // of the victims' priorities, shifted so that none is negative
	victims   int
	elsewhere int // 0 on the node for which the Pod is nominated already, otherwise 1
	siblings  int // Pods of the same owner on the node
}

func (c cost) less(o cost) bool {
	return cmp.Or(
		cmp.Compare(c.highest, o.highest),
		cmp.Compare(c.sum, o.sum),
		cmp.Compare(c.victims, o.victims),
		cmp.Compare(c.elsewhere, o.elsewhere),
		cmp.Compare(c.siblings, o.siblings),
	) < 0
}

// plus returns the cost with one more victim.
func (c cost) plus(priority int32) cost {
	c.highest = max(c.highest, int64(priority))
	c.sum += int64(priority) - math.MinInt32
	c.victims++
	return c
}

// futileKey is the same for Pods that preemption helps alike.
type futileKey struct {
	failureKey
	priority int32
}

// preempt returns the cheapest way to make room for a Pod that fits on no node. Of equally cheap nodes it takes the
// first by name. It changes neither the view nor the budgets.
func (v *View) preempt(d *demand, budgets *podcontrol.Budgets) preemption {
	priority := priorityOf(d.pod)
	never := ptr.Deref(d.pod.Spec.PreemptionPolicy, corev1.PreemptLowerPriority) == corev1.PreemptNever
	if never || priority <= v.lowest {
		return preemption{}
	}
	key := futileKey{d.failureKey(), priority}
	if known, ok := v.futile[key]; ok {
		return known
	}
	best := v.cheapest(d, budgets)
	if !best.possible && d.repeatable() {
		v.futile[key] = best
	}
	return best
}

func (v *View) cheapest(d *demand, budgets *podcontrol.Budgets) preemption {
	var best preemption
	var lowest cost
	for _, i := range v.candidates(d) {
		base, atLeast, worthTrying := v.estimate(i, d)
		if !worthTrying || best.possible && !atLeast.less(lowest) {
			continue
		}
		found := v.preemptOn(i, d, budgets)
		if !found.possible {
			best.budget = cmp.Or(best.budget, found.budget)
			continue
		}
		for _, r := range found.victims {
			base = base.plus(r.priority)
		}
		if !best.possible || base.less(lowest) {
			best, lowest = found, base
		}
	}
	return best
}

// estimate returns the cost of node i without any victim, and a lower bound of its real cost. ok is false if no Pod
// there can make way for d.
func (v *View) estimate(i int32, d *demand) (base, atLeast cost, ok bool) {
	n := &v.nodes[i]
	base = cost{highest: math.MinInt64}
	if n.object.Name != d.pod.Status.NominatedNodeName {
		base.elsewhere = 1
	}
	priority := priorityOf(d.pod)
	lowest, leaving := priority, false
	var largest [resources]int64 // of the Pods with a lower priority
	for _, r := range n.residents {
		switch {
		case !r.present:
		case r.terminating:
			leaving = true
		case r.priority < priority:
			lowest = min(lowest, r.priority)
			for resource, amount := range r.needs.amount {
				largest[resource] = max(largest[resource], amount)
			}
		case d.spreads && d.owner != "" && ownerOf(r.pod) == d.owner:
			base.siblings++
		}
	}
	if leaving {
		return base, base, true
	}
	atLeast = base
	for range n.fewestVictims(d, largest) {
		atLeast = atLeast.plus(lowest)
	}
	return base, atLeast, lowest < priority
}

// fewestVictims returns a lower bound for the number of Pods that must leave the node, if none of them takes more than
// largest.
func (n *node) fewestVictims(d *demand, largest [resources]int64) int {
	fewest := int64(1)
	for r, amount := range largest {
		if amount > 0 && n.isShort(d, r) {
			fewest = max(fewest, (d.amount[r]-n.free[r]-1)/amount+1)
		}
	}
	return int(min(fewest, int64(len(n.residents))))
}

// mayEvict reports whether d may preempt the resident, budgets aside.
func (v *View) mayEvict(r *resident, d *demand) bool {
	if r.priority >= priorityOf(d.pod) || r.pod.Spec.NodeName == "" {
		return false
	}
	if object.IsDaemonPod(r.pod) {
		return false // Its replacement could go to no other node, so the DaemonSet would never be available again.
	}
	if d.peers != nil && len(d.peers.together) > 0 && v.matches(r.pod, d.peers.together[0].selectors...) {
		return false // d needs such Pods near it.
	}
	return !v.bypassesScheduler(r.pod)
}

// bypassesScheduler reports whether a Pod's manifest sets nodeName. Preempting such a Pod frees nothing, because its
// replacement appears on the same node at once.
func (v *View) bypassesScheduler(p *corev1.Pod) bool {
	key := cmp.Or(ownerOf(p), p.UID)
	if _, known := v.bypassing[key]; !known {
		v.bypassing[key] = declaredNode(v.reader, p) != ""
	}
	return v.bypassing[key]
}

// declaredNode returns the nodeName in the manifest from which a replacement of the Pod would be made.
func declaredNode(r state.Reader, p *corev1.Pod) string {
	if ownerOf(p) != "" {
		if maker, _ := tables.Owners(r, p); maker != nil {
			return object.KindOf(maker).Workload.Template(maker).Spec.NodeName
		}
		return ""
	}
	key := state.Key{Namespace: p.Namespace, Name: object.SourceName(object.KindOf(p), p.Name)}
	var declared struct{ Spec struct{ NodeName string } }
	if source, ok := state.Get[*object.Source](r, key); !ok || json.Unmarshal(source.Spec.Declared, &declared) != nil {
		return ""
	}
	return declared.Spec.NodeName
}
