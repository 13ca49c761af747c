package sched

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

// ReplacementFits returns a function that reports whether a node would have room for a changed version of a stored
// Pod, once the stored one is gone. It preempts nothing and reserves nothing. It is not safe for concurrent use.
func ReplacementFits(r state.Reader) func(changed *corev1.Pod) bool {
	v := newUncachedView(r)
	return func(changed *corev1.Pod) bool {
		p := &corev1.Pod{ObjectMeta: changed.ObjectMeta, Spec: changed.Spec}
		p.UID = "" // It stands for a Pod that does not exist yet.
		v.applyNominations(p)
		v.applyReservations(p)
		if i, bound := v.byName[changed.Spec.NodeName]; bound {
			isStored := func(pi *podInfo) bool { return pi.pod.UID == changed.UID }
			if j := slices.IndexFunc(v.nodes[i].pods, isStored); j >= 0 {
				v.setReserved(v.nodes[i].pods[j], false)
				defer v.setReserved(v.nodes[i].pods[j], true)
			}
		}
		p.Spec.NodeName = ""
		in := v.newIncomingPod(p)
		in.class = v.restrict(in.class, futureVolumesOf(v.current, p, nil).filter)
		in.interPod = v.counts.interPodRulesOf(in)
		return v.scorer.bestNode(in) >= 0
	}
}
