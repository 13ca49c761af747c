package sched

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// SuccessorOf returns a Pod like p that does not exist yet, and has no node. It is nominated for the node that pulls
// its images, if there is one. Otherwise every change in the cluster could move the pull to another node.
func SuccessorOf(p *corev1.Pod) *corev1.Pod {
	successor := &corev1.Pod{ObjectMeta: p.ObjectMeta, Spec: p.Spec}
	successor.UID, successor.Spec.NodeName = "", ""
	successor.Status.NominatedNodeName = p.Annotations[object.SuccessorNodeAnnotation]
	return successor
}

// ReplacementNode returns a function that finds the node for a changed version of a stored Pod, once the stored one is
// gone. That is "" if no node has room. It preempts nothing and reserves nothing. It is not safe for concurrent use.
func ReplacementNode(r state.Reader) func(changed *corev1.Pod) string {
	v := newUncachedView(r)
	return func(changed *corev1.Pod) string {
		if stored := v.findBound(changed); stored != nil {
			v.setReserved(stored, false)
			defer v.setReserved(stored, true)
		}
		if best := v.scorer.bestNode(v.incomingSuccessor(changed)); best >= 0 {
			return v.nodes[best].object.Name
		}
		return ""
	}
}

// findBound returns the entry of a Pod that has a node, or nil.
func (v *clusterView) findBound(p *corev1.Pod) *podInfo {
	i, bound := v.byName[p.Spec.NodeName]
	if !bound {
		return nil
	}
	for _, pi := range v.nodes[i].pods {
		if pi.pod.UID == p.UID {
			return pi
		}
	}
	return nil
}

// incomingSuccessor is like preFilter for the successor of a Pod.
func (v *clusterView) incomingSuccessor(predecessor *corev1.Pod) *incomingPod {
	p := SuccessorOf(predecessor)
	isEphemeral := func(v corev1.Volume) bool { return v.Ephemeral != nil } // The successor gets new claims for these.
	p.Spec.Volumes = slices.DeleteFunc(slices.Clone(p.Spec.Volumes), isEphemeral)
	v.applyNominations(p)
	v.applyReservations(p)
	in := v.newIncomingPod(p)
	in.class = v.restrict(in.class, futureVolumesOf(v.current, p, deletedClaims(v.current, p)).filter)
	in.interPod = v.counts.interPodRulesOf(in)
	return in
}

// deletedClaims returns the claims of a Pod that are deleted once it stops. Its successor gets new volumes for them.
func deletedClaims(r state.Reader, p *corev1.Pod) (deleted []state.Key) {
	for _, name := range provision.Claims(p) {
		key := state.Key{Namespace: p.Namespace, Name: name}
		if claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key); ok && claim.DeletionTimestamp != nil {
			deleted = append(deleted, key)
		}
	}
	return deleted
}

// expectsPods reports whether a node has the images for the successors of evicted Pods.
func expectsPods(node *corev1.Node) bool {
	return object.ExpectedPodsRecord.Has(node)
}

// indexesOf returns the indexes of the nodes that match.
func (s *nodeSet) indexesOf(matches func(*corev1.Node) bool) (found []int32) {
	for i := range s.nodes {
		if matches(s.nodes[i].object) {
			found = append(found, int32(i))
		}
	}
	return found
}

// avoidPull returns the index of the node for the incoming Pod, given the chosen one. The two differ only if the chosen
// node lacks the Pod's images, and a node that has pulled them for it still has room.
func (b *binder) avoidPull(in *incomingPod, chosen int32) int32 {
	var expecting []int32
	for _, i := range b.expecting {
		if podcontrol.IsExpected(b.tx, in.pod, b.nodes[i].object.Name) {
			expecting = append(expecting, i)
		}
	}
	if len(expecting) == 0 {
		return b.stayUnderPressure(in, chosen)
	}
	feasible := slices.IndexFunc(expecting, func(i int32) bool { return b.isFeasible(i, in) })
	if feasible >= 0 && b.mustPull(chosen, in) {
		chosen = expecting[feasible]
	}
	fulfilled := expecting[0]
	if slices.Contains(expecting, chosen) {
		fulfilled = chosen
	}
	podcontrol.StopExpecting(b.tx, in.pod, b.requireNode(fulfilled).Name)
	return chosen
}

// stayUnderPressure returns a node under pressure that has the Pod's images, if the chosen node lacks them. A rollout
// pulls them on the node of the old Pod, and the pull may fail anywhere else (P6).
func (b *binder) stayUnderPressure(in *incomingPod, chosen int32) int32 {
	for _, i := range b.underPressure {
		if b.isFeasible(i, in) && !b.mustPull(i, in) && b.mustPull(chosen, in) {
			return i
		}
	}
	return chosen
}

func (b *binder) mustPull(i int32, in *incomingPod) bool {
	node := b.nodes[i].object
	return len(podcontrol.ImagesToPull(node, podcontrol.RequiredImages(node, &in.pod.Spec))) > 0
}
