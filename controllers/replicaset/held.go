package replicaset

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// syncHeldCondition reports whether a declared ReplicaSet has a new spec that must wait, and records that in
// rs.status. Such a ReplicaSet is not scaled at all, because it does not keep its previous template.
func syncHeldCondition(r state.Reader, rs *replicaSet, now time.Time) bool {
	isHeld := func(c appsv1.ReplicaSetCondition) bool { return c.Type == object.ReasonHeld }
	heldIndex := slices.IndexFunc(rs.status.Conditions, isHeld)
	specChanged := rs.status.ObservedGeneration < rs.owner.GetGeneration()
	if heldIndex < 0 && !specChanged || metav1.GetControllerOfNoCopy(rs.owner) != nil {
		return false
	}
	why := podcontrol.HeldReason(r, rs.owner)
	if heldIndex >= 0 && rs.status.Conditions[heldIndex].Message == why {
		return true
	}
	status := rs.status.DeepCopy()
	status.Conditions = slices.DeleteFunc(status.Conditions, isHeld)
	if why != "" {
		status.Conditions = append(status.Conditions, appsv1.ReplicaSetCondition{
			Type:               object.ReasonHeld,
			Status:             corev1.ConditionTrue,
			Reason:             object.ReasonHeld,
			Message:            why,
			LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		})
	}
	rs.status = status
	return why != ""
}
