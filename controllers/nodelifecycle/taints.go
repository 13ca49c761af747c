package nodelifecycle

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
)

// withPressureTaints replaces the pressure taints in a list with the ones that the node's conditions require.
func withPressureTaints(node *corev1.Node, all []corev1.Taint) []corev1.Taint {
	out := slices.DeleteFunc(all, nodestate.IsPressureTaint)
	for _, key := range slices.Sorted(maps.Keys(nodestate.PressureTaints)) {
		if object.NodeCondition(node, nodestate.PressureTaints[key]).Status == corev1.ConditionTrue {
			out = append(out, corev1.Taint{Key: key, Effect: corev1.TaintEffectNoSchedule})
		}
	}
	return out
}

// desiredTaints returns the taints that the node should have: the taints that Git declares, plus the taints that the
// node's conditions require. Each NoExecute taint gets a timeAdded.
func desiredTaints(node *corev1.Node, now time.Time) []corev1.Taint {
	want := ""
	switch object.NodeCondition(node, corev1.NodeReady).Status {
	case corev1.ConditionFalse:
		want = corev1.TaintNodeNotReady
	case corev1.ConditionUnknown:
		want = corev1.TaintNodeUnreachable
	}
	out := slices.DeleteFunc(slices.Clone(node.Spec.Taints), func(t corev1.Taint) bool {
		return podcontrol.IsReadinessTaint(&t) && t.Key != want
	})
	for _, effect := range []corev1.TaintEffect{corev1.TaintEffectNoSchedule, corev1.TaintEffectNoExecute} {
		isWanted := func(t corev1.Taint) bool { return t.Key == want && t.Effect == effect }
		if want != "" && !slices.ContainsFunc(out, isWanted) {
			out = append(out, corev1.Taint{Key: want, Effect: effect})
		}
	}
	out = withPressureTaints(node, out)
	for i := range out {
		if out[i].TimeAdded == nil && out[i].Effect == corev1.TaintEffectNoExecute {
			out[i].TimeAdded = new(metav1.NewTime(now.Truncate(time.Second)))
		}
	}
	return out
}
