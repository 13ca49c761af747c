package plan

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostnet"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// updateBase returns the object against which an update is validated. A cluster's address ranges are immutable, unless
// all its nodes refuse them.
func updateBase(r state.Reader, change *Change) object.Object {
	live, isCluster := change.Before.(*object.Cluster)
	if !isCluster || live.Status.Level < object.SafeguardsLevel || !allNodesRefuseRanges(r) {
		return change.Before
	}
	base := live.DeepCopy()
	copyRanges(base, change.After)
	return base
}

func allNodesRefuseRanges(r state.Reader) (refused bool) {
	for node := range state.List[*corev1.Node](r, "") {
		if object.NodeCondition(node, hostnet.OverlapCondition).Reason == hostnet.ReasonRefused {
			refused = true
		} else if object.NodeJoined(node) {
			return false
		}
	}
	return refused
}

// copyRanges does nothing unless the objects are Clusters.
func copyRanges(to, from object.Object) {
	if cluster, ok := to.(*object.Cluster); ok {
		spec := &from.(*object.Cluster).Spec
		cluster.Spec.PodCIDR, cluster.Spec.ServiceCIDR = spec.PodCIDR, spec.ServiceCIDR
	}
}
