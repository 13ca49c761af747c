package simulate

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
)

// preemptedPods lists the Pods that exist in before and were preempted during the simulation, ordered by namespace and
// name.
func preemptedPods(before, after state.Reader, all []sched.Preempted) []effect.Preemption {
	var found []effect.Preemption
	for _, p := range all {
		if previous, ok := state.Get[*corev1.Pod](before, state.KeyOf(p.Victim)); !ok || previous.UID != p.Victim.UID {
			continue
		}
		preemptor := ownerOf(after, p.By)
		found = append(found, effect.Preemption{
			Namespace: p.Victim.Namespace,
			Pod:       p.Victim.Name,
			Node:      p.Victim.Spec.NodeName,
			By:        effect.Preemptor{Kind: preemptor.kind, Namespace: preemptor.namespace, Name: preemptor.name},
		})
	}
	slices.SortFunc(found, func(a, b effect.Preemption) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Pod, b.Pod))
	})
	return found
}
