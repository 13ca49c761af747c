package sched

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
)

// clusterView is one state of the store, plus the Pods placed since. It keeps its parts in step when a Pod is added, or
// room is reserved. It is not safe for concurrent use.
type clusterView struct {
	nodeSet
	counts    topologyCounts
	scorer    scorer
	preemptor preemptor

	current  state.Reader // the binding transaction, if any; used for objects that binding changes, such as volumes
	cache    *requirementsCache
	forecast *forecastTracker // nil if no forecast applies
	classes  map[string]*equivalenceClass
	failures map[failureKey]failureReasons // Pods that were unschedulable in this view

	nominatedPods []*podInfo     // Pods for which room is reserved
	reservations  []*reservation // room for the Pods of transfers
}

// newUncachedView returns a view of all nodes of r and the Pods bound to them.
func newUncachedView(r state.Reader) *clusterView { return newView(r, newRequirementsCache()) }

func newView(r state.Reader, cache *requirementsCache, added ...*corev1.Node) *clusterView {
	nodes := newNodeSet(r, added)
	v := &clusterView{
		nodeSet:   nodes,
		counts:    newTopologyCounts(r, nodes),
		scorer:    scorer{nodeSet: nodes, scores: make([]float64, len(nodes.nodes))},
		preemptor: newPreemptor(r, nodes),
		current:   r,
		cache:     cache,
		classes:   map[string]*equivalenceClass{},
		failures:  map[failureKey]failureReasons{},
	}
	v.scorer.siblings = newSiblingCounts(r, nodes, v.counts.zones)
	v.addReservations(r)
	for p := range state.List[*corev1.Pod](r, "") {
		if i, bound := v.byName[p.Spec.NodeName]; bound && !podstatus.PodFinished(p) {
			v.addBoundPod(newPodInfo(p, cache.get(p), i))
		} else if i, nominated := v.byName[p.Status.NominatedNodeName]; nominated && needsNode(p) {
			v.addNominatedPod(p, i)
		}
	}
	return v
}

// reserve places the incoming Pod on node i of the view.
func (v *clusterView) reserve(i int, in *incomingPod) {
	v.deleteNominatedPod(in.pod)
	v.addBoundPod(newPodInfo(in.pod, in.podRequirements, int32(i)))
	v.scorer.rescore(int32(i))
	if in.owner != "" {
		v.scorer.siblings.addPod(in.owner, int32(i))
	}
}

// clearFailures must be called when a Pod may fit, or preemption may help, where it did not before.
func (v *clusterView) clearFailures() {
	clear(v.failures)
	clear(v.preemptor.failures)
}

// findNode returns the index of the best node for the incoming Pod, or -1 and why each node was rejected. The same view
// and Pod always give the same node; ties go to the first by name.
func (v *clusterView) findNode(in *incomingPod) (int, failureReasons) {
	if reasons, known := v.failures[in.failureKey()]; known {
		return -1, reasons
	}
	if i := v.scorer.bestNode(in); i >= 0 {
		return i, nil
	}
	reasons := v.diagnose(in)
	if in.cacheable() { // Placing Pods frees no room, so no later Pod like this one will fit either.
		v.failures[in.failureKey()] = reasons
	}
	return -1, reasons
}

// addBoundPod adds a bound Pod to the view.
func (v *clusterView) addBoundPod(pi *podInfo) {
	v.counts.registerPod(pi)
	v.setPresent(pi, true)
	v.preemptor.minPriority = min(v.preemptor.minPriority, pi.priority)
}
