package podcontrol

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// scaleDownDivisor limits what a scale-down takes from a workload at a time: a tenth of its Pods, or one.
const scaleDownDivisor = 10

// CanSpare reports whether a Pod's workload has enough other Ready Pods for a scale-down to evict it now. Nobody has
// asked for that drain, so it must be gentle with workloads that have no budget, too.
func CanSpare(r state.Reader, pod *corev1.Pod) bool {
	_, top := tables.Owners(r, pod)
	if top == nil || !podstatus.PodReady(pod) || object.IsDaemonPod(pod) || object.IsJobPod(pod) {
		return true
	}
	desired := object.KindOf(top).Workload.Rollout(top).Desired
	missing := desired
	for other := range tables.PodsOf(r, top) {
		if Active(other) && podstatus.PodReady(other) {
			missing--
		}
	}
	return missing < max(1, desired/scaleDownDivisor)
}
