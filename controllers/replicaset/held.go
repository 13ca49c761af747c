package replicaset

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// holdBack reports whether a declared set has a new spec that must wait for a Job, and records that in rs.status. Such
// a set is not scaled at all, because it does not keep its previous template.
func holdBack(r state.Reader, rs *set, now time.Time) bool {
	isHeld := func(c appsv1.ReplicaSetCondition) bool { return c.Type == object.ReasonHeld }
	was := slices.IndexFunc(rs.status.Conditions, isHeld)
	isNew := rs.status.ObservedGeneration < rs.owner.GetGeneration()
	if was < 0 && !isNew || metav1.GetControllerOfNoCopy(rs.owner) != nil {
		return false
	}
	why := podcontrol.Held(r, rs.owner)
	if was >= 0 && rs.status.Conditions[was].Message == why {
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
