package sched

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// PlaceSuccessors returns the function that says whether something can take the place of a Pod. It writes nothing.
func PlaceSuccessors(tx *state.Txn, _ time.Time) podcontrol.Placer {
	return (&placer{reader: tx}).place
}

type placer struct {
	reader   state.Reader
	view     *clusterView   // nil until it is needed, because it reads all Pods
	vacating map[int32]bool // the nodes from which dropLeavingPods has removed Pods; nil until it is called
}

func (p *placer) place(leaving, next *corev1.Pod) podcontrol.Destination {
	if next.Spec.NodeName != "" {
		return p.placeByName(next.Spec.NodeName)
	}
	if p.fitsInPlace(leaving, SuccessorOf(next)) {
		return podcontrol.Destination{Node: leaving.Spec.NodeName}
	}
	if p.view == nil {
		p.view = newUncachedView(p.reader)
	}
	v := p.view
	if stored := v.findBound(leaving); stored != nil {
		v.setReserved(stored, false)
	}
	in := v.incomingSuccessor(next)
	best := v.scorer.bestNode(in)
	if best < 0 && p.vacating == nil {
		p.dropLeavingPods()
		return p.place(leaving, next)
	}
	if best >= 0 {
		v.reserve(best, in)
		return podcontrol.Destination{Node: v.nodes[best].object.Name, MayWait: p.vacating[int32(best)]}
	}
	if found := v.preemptor.findPreemption(in, podcontrol.NewBudgets(p.reader)); found.possible {
		return podcontrol.Destination{Node: v.nodes[found.node].object.Name, MayWait: true}
	}
	in.volumes = futureVolumesOf(p.reader, in.pod, nil) // so that the message says where the data is
	return podcontrol.Destination{Obstacle: v.describeFailure(in, v.diagnose(in))}
}

// placeByName places a Pod that bypasses the scheduler.
func (p *placer) placeByName(name string) podcontrol.Destination {
	if node, ok := state.Get[*corev1.Node](p.reader, state.Key{Name: name}); !ok || !object.NodeReady(node) {
		return podcontrol.Destination{Obstacle: "node " + name + " is not Ready"}
	}
	return podcontrol.Destination{Node: name}
}

// fitsInPlace reports whether a successor can stay on its predecessor's node, as in nearly every rollout. It reads only
// that node's Pods, and so assumes that unchanged rules about other Pods are still met.
func (p *placer) fitsInPlace(leaving, next *corev1.Pod) bool {
	node, ok := state.Get[*corev1.Node](p.reader, state.Key{Name: leaving.Spec.NodeName})
	if !ok || isLastResort(next, node) || !apiequality.Semantic.DeepEqual(leaving.Spec.Affinity, next.Spec.Affinity) {
		return false
	}
	n := newNodeInfo(node)
	if n.isLeaving() || n.filterTaintsAndAffinity(next, nodeaffinity.GetRequiredNodeAffinity(next)) != "" {
		return false
	}
	for other := range state.ListBy(p.reader, tables.PodsByNode, node.Name) {
		if other.UID != leaving.UID && podcontrol.Active(other) {
			n.add(requirementsOf(other), 1)
		}
	}
	return n.fits(&incomingPod{podRequirements: requirementsOf(next)})
}

// dropLeavingPods removes the Pods from the view that are about to free their room, or whose node has failed. Otherwise
// two services that swap their ports would wait for each other, and so would Pods that must run together.
func (p *placer) dropLeavingPods() {
	p.vacating = map[int32]bool{}
	for _, pi := range p.view.allPods() {
		isStored := pi.pod.UID != ""
		if isStored && (!p.view.nodes[pi.node].ready || podcontrol.IsLeaving(p.reader, pi.pod)) {
			p.view.setReserved(pi, false)
			p.vacating[pi.node] = true
		}
	}
}
