package sched

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

// SuccessorOf returns a Pod like p that does not exist yet, and has no node.
func SuccessorOf(p *corev1.Pod) *corev1.Pod {
	successor := &corev1.Pod{ObjectMeta: p.ObjectMeta, Spec: p.Spec}
	successor.UID, successor.Spec.NodeName = "", ""
	return successor
}

// ReplacementNode returns a function that finds the node for a changed version of a stored Pod, once the stored one is
// gone. That is "" if no node has room. It preempts nothing and reserves nothing. It is not safe for concurrent use.
func ReplacementNode(r state.Reader) func(changed *corev1.Pod) string {
	v := newUncachedView(r)
	return func(changed *corev1.Pod) string {
		p := SuccessorOf(changed)
		v.applyNominations(p)
		v.applyReservations(p)
		if i, bound := v.byName[changed.Spec.NodeName]; bound {
			isStored := func(pi *podInfo) bool { return pi.pod.UID == changed.UID }
			if j := slices.IndexFunc(v.nodes[i].pods, isStored); j >= 0 {
				v.setReserved(v.nodes[i].pods[j], false)
				defer v.setReserved(v.nodes[i].pods[j], true)
			}
		}
		in := v.newIncomingPod(p)
		in.class = v.restrict(in.class, futureVolumesOf(v.current, p, nil).filter)
		in.interPod = v.counts.interPodRulesOf(in)
		if best := v.scorer.bestNode(in); best >= 0 {
			return v.nodes[best].object.Name
		}
		return ""
	}
}
