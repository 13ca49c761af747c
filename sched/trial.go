package sched

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
)

// UnschedulablePods returns the Pods for which the scheduler has found no node, not even by preemption, in scheduling
// order.
func UnschedulablePods(r state.Reader) []*corev1.Pod {
	return pendingPods(r, func(p *corev1.Pod) bool {
		return podstatus.PodCondition(p, corev1.PodScheduled).Reason != corev1.PodReasonUnschedulable ||
			p.Status.NominatedNodeName != ""
	})
}

// Trial places Pods as Bind would if the cluster had more or fewer nodes. It writes nothing and preempts nothing. Pods
// that are terminating on a Ready node count as gone. It is not safe for concurrent use.
type Trial struct {
	v        *clusterView
	order    []int32         // the existing nodes, then the added ones
	added    map[int32]bool  // by node index
	received map[string]bool // the nodes that have taken Pods of a removed node
}

// NewTrial returns a Trial with more nodes than r has. An added node replaces one of the same name.
func NewTrial(r state.Reader, added []*corev1.Node) *Trial {
	v := newView(r, newRequirementsCache(), added...)
	t := &Trial{v: v, added: map[int32]bool{}, received: map[string]bool{}}
	var last []int32
	for _, node := range added {
		t.added[v.byName[node.Name]] = true
		last = append(last, v.byName[node.Name])
	}
	for i := range v.nodes {
		if !t.added[int32(i)] {
			t.order = append(t.order, int32(i))
		}
		for _, pi := range v.nodes[i].pods {
			if pi.terminating && v.nodes[i].ready {
				v.setPresent(pi, false)
			}
		}
	}
	t.order = append(t.order, last...)
	return t
}

// Occupy puts a Pod on a node if the node has room for it.
func (t *Trial) Occupy(node string, p *corev1.Pod) {
	i, req := t.v.byName[node], t.v.cache.get(p)
	if t.v.nodes[i].fits(&incomingPod{podRequirements: req}) {
		t.put(p, req, i)
	}
}

// Place puts a Pod that has no node on one, and returns the node's name, or "" if it fits nowhere. Added nodes are a
// last resort, and are filled one after the other, because that is how machines join.
func (t *Trial) Place(p *corev1.Pod) string {
	if pi := t.place(p); pi != nil {
		return t.v.nodes[pi.node].object.Name
	}
	return ""
}

func (t *Trial) place(p *corev1.Pod) *podInfo {
	in := t.v.preFilter(p)
	best, _ := t.v.findNode(in)
	if best < 0 {
		return nil
	}
	node := int32(best)
	if t.added[node] {
		node = t.order[slices.IndexFunc(t.order, func(i int32) bool { return i == node || t.v.isFeasible(i, in) })]
	}
	return t.put(p, in.podRequirements, node)
}

func (t *Trial) put(p *corev1.Pod, req *podRequirements, node int32) *podInfo {
	pi := newPodInfo(p, req, node)
	t.v.addBoundPod(pi)
	t.v.scorer.rescore(node)
	return pi
}

// Vacate closes a node to Pods, and takes the given Pods off it. It returns Pods that stand for their successors.
func (t *Trial) Vacate(node string, leaving []*corev1.Pod) (successors []*corev1.Pod) {
	t.setVacated(node, leaving, true)
	for _, p := range leaving {
		successors = append(successors, SuccessorOf(p))
	}
	return successors
}

// closedSlots is taken from the free Pod slots of a vacated node. No node has that many.
const closedSlots = 1 << 40

func (t *Trial) setVacated(node string, leaving []*corev1.Pod, vacated bool) {
	i := t.v.byName[node]
	n := &t.v.nodes[i]
	n.vacated = vacated
	maps.DeleteFunc(t.v.counts.spreadTopologies, func(id spreadKey, _ *topology) bool { return id.skipLeaving })
	if vacated {
		n.free[pods] -= closedSlots
	} else {
		n.free[pods] += closedSlots
	}
	for _, pi := range n.pods {
		if slices.ContainsFunc(leaving, func(p *corev1.Pod) bool { return p.UID == pi.pod.UID }) {
			t.v.setPresent(pi, !vacated)
		}
	}
	t.v.scorer.rescore(i)
	t.v.clearFailures()
}

// IsNeeded reports whether a node has taken Pods of a node that Remove has removed.
func (t *Trial) IsNeeded(node string) bool { return t.received[node] }

// Remove vacates a node and places its Pods on other nodes, which it returns in the order of the Pods. If one fits
// nowhere, Remove changes nothing and returns that Pod.
func (t *Trial) Remove(node string, leaving []*corev1.Pod) (destinations []string, unplaced *corev1.Pod) {
	var placed []*podInfo
	for i, successor := range t.Vacate(node, leaving) {
		pi := t.place(successor)
		if pi == nil {
			for _, pi := range placed {
				t.v.setPresent(pi, false)
				t.v.scorer.rescore(pi.node)
			}
			t.setVacated(node, leaving, false)
			return nil, leaving[i]
		}
		placed = append(placed, pi)
	}
	for _, pi := range placed {
		destination := t.v.nodes[pi.node].object.Name
		t.received[destination] = true
		destinations = append(destinations, destination)
	}
	return destinations, nil
}
