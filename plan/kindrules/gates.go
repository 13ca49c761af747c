package kindrules

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// OnlyRemovesGates reports whether a change to a Pod's spec does nothing but remove scheduling gates. The Pod is then
// updated instead of replaced.
func OnlyRemovesGates(before, after object.Object) bool {
	live, isPod := before.(*corev1.Pod)
	if !isPod || len(live.Spec.SchedulingGates) == 0 {
		return false
	}
	spec := after.(*corev1.Pod).Spec
	isNew := func(gate corev1.PodSchedulingGate) bool { return !slices.Contains(live.Spec.SchedulingGates, gate) }
	if slices.ContainsFunc(spec.SchedulingGates, isNew) {
		return false
	}
	spec.SchedulingGates = live.Spec.SchedulingGates
	return apiequality.Semantic.DeepEqual(live.Spec, spec)
}
