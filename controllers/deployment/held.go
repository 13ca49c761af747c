package deployment

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
)

// computeHeldReason returns a message that names what the rollout is waiting for, or "". Without a rollout there is
// nothing to hold back: the Deployment is scaled as usual.
func (r *deploymentSync) computeHeldReason() string {
	hasPods := func(rs *appsv1.ReplicaSet) bool { return replicas(rs) > 0 }
	if r.d.Spec.Paused || r.newRS != nil && !slices.ContainsFunc(r.oldReplicaSets(), hasPods) {
		return ""
	}
	return podcontrol.HeldReason(r.tx, r.d)
}

// scaleWhileHeld keeps the old Pods serving, at the Deployment's scale, without advancing the rollout.
func (r *deploymentSync) scaleWhileHeld() {
	if r.isScalingEvent() {
		r.scale()
	}
}
