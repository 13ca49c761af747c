package deployment

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
)

// heldBy says which Job the rollout waits for, or returns "". Without a rollout there is nothing to hold back: the
// Deployment is scaled as usual.
func (r *rollout) heldBy() string {
	hasPods := func(rs *appsv1.ReplicaSet) bool { return replicas(rs) > 0 }
	if r.d.Spec.Paused || r.current != nil && !slices.ContainsFunc(r.old(), hasPods) {
		return ""
	}
	return podcontrol.Held(r.tx, r.d)
}

// hold keeps the old Pods serving, at the Deployment's scale, without advancing the rollout.
func (r *rollout) hold() {
	if r.scaleChanged() {
		r.rescale()
	}
}

// noteHold suspends the progress deadline while the rollout is held back, and restarts it afterwards.
func (r *rollout) noteHold() {
	c := r.lookUp(appsv1.DeploymentProgressing)
	wasHeld := c != nil && c.Reason == object.ReasonHeld
	switch {
	case r.held == "" && wasHeld:
		r.remove(appsv1.DeploymentProgressing)
		r.progress(reasonUpdated, "Deployment is no longer held back.")
	case r.held != "" && (!wasHeld || c.Message != r.held):
		r.put(appsv1.DeploymentCondition{
			Type:    appsv1.DeploymentProgressing,
			Status:  corev1.ConditionUnknown,
			Reason:  object.ReasonHeld,
			Message: r.held,
		})
	}
}
