package sched

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestP18NodeUnderPressureIsTheLastResort(t *testing.T) {
	onHost := func(p *corev1.Pod) { p.Spec.HostNetwork = true }
	for key := range nodestate.PressureTaints {
		low := aNode("a-low", taint(key, corev1.TaintEffectNoSchedule))
		for name, tc := range map[string]struct {
			nodes []object.Object
			pod   *corev1.Pod
			want  string
		}{
			"the only node": {[]object.Object{low}, aPod("p"), "a-low"},
			"another node":  {[]object.Object{low, aNode("b")}, aPod("p", withRequests("cpu", "1m")), "b"},
			"host network":  {[]object.Object{low, aNode("b")}, aPod("p", onHost), "a-low"},
			"tolerated":     {[]object.Object{low, aNode("b")}, aPod("p", toleratesKey(key)), "a-low"},
		} {
			view := newUncachedView(statetest.New(t, tc.nodes...).View())
			if got, why := selectNode(view, tc.pod); got != tc.want {
				t.Errorf("%s, %s: node = %q, want %q (%v)", key, name, got, tc.want, why)
			}
		}
	}
}
