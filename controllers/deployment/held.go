package deployment

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
)

// computeHeldReason returns a message that names what the rollout is waiting for, or "". Without a rollout there is
// nothing to hold back: the Deployment is scaled as usual.
func (r *deploymentSync) computeHeldReason() string {
	hasRollout := r.newRS == nil || r.hasOldReplicas() || slices.ContainsFunc(r.oldReplicaSets(), wasStopped)
	if r.d.Spec.Paused || !hasRollout {
		return ""
	}
	return podcontrol.HeldReason(r.tx, r.d)
}

// scaleWhileHeld keeps the old Pods serving, at the Deployment's scale, without advancing the rollout.
func (r *deploymentSync) scaleWhileHeld() {
	r.undoStop()
	if r.isScalingEvent() {
		r.scale()
	}
}
