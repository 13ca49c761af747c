package deployment

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
)

// desired returns the Deployment's replicas.
func (r *deploymentSync) desired() int32 { return ptr.Deref(r.d.Spec.Replicas, 1) }

// maxSurge returns how many Pods are allowed above the desired number.
func (r *deploymentSync) maxSurge() int32 {
	surge, _ := r.resolveFenceposts()
	return surge
}

// maxUnavailable returns how many of the desired Pods may be unavailable.
func (r *deploymentSync) maxUnavailable() int32 {
	_, unavailable := r.resolveFenceposts()
	return min(unavailable, r.desired())
}

// resolveFenceposts resolves percentages as Kubernetes does: it rounds surge up and unavailable down. If both are 0,
// or if there is no room for more, one Pod may be unavailable. Otherwise the rollout could not start.
func (r *deploymentSync) resolveFenceposts() (surge, unavailable int32) {
	params := r.d.Spec.Strategy.RollingUpdate
	if !r.isRollingUpdate() || params == nil {
		return 0, 0
	}
	// A value that is not set gives 0. Validation rejects malformed ones.
	above, _ := intstr.GetScaledValueFromIntOrPercent(params.MaxSurge, int(r.desired()), true)
	below, _ := intstr.GetScaledValueFromIntOrPercent(params.MaxUnavailable, int(r.desired()), false)
	if below == 0 && (above == 0 || r.lacksRoom) {
		below = 1
	}
	return int32(above), int32(below)
}

// lacksRoomToOverlap reports whether a new Pod cannot be scheduled beside the old ones, and one of those may stop for
// it.
func (r *deploymentSync) lacksRoomToOverlap() bool {
	if r.newRS == nil || r.stopsFirst || !r.hasOldReplicas() {
		return false
	}
	return podcontrol.MayGiveWay(r.tx, r.d) && r.pods.count(r.newRS, podcontrol.IsUnschedulable) > 0
}

// newReplicaSetSize returns the size to which a ReplicaSet with n replicas may grow now without exceeding maxSurge.
// Pods that another ReplicaSet has yet to delete count too.
func (r *deploymentSync) newReplicaSetSize(n int32) int32 {
	if !r.isRollingUpdate() {
		return r.desired()
	}
	total := int32(0)
	for _, rs := range r.replicaSets {
		total += max(replicas(rs), r.pods.active(rs))
	}
	add := min(r.desired()+r.maxSurge()-total, r.desired()-n)
	return n + max(add, 0)
}

func replicas(rs *appsv1.ReplicaSet) int32 { return ptr.Deref(rs.Spec.Replicas, 1) }

func (r *deploymentSync) hasOldReplicas() bool {
	return slices.ContainsFunc(r.oldReplicaSets(), func(rs *appsv1.ReplicaSet) bool { return replicas(rs) > 0 })
}

// totalReplicas returns the desired and the available replicas, summed over the Deployment's ReplicaSets.
func (r *deploymentSync) totalReplicas() (desired, available int32) {
	for _, rs := range r.replicaSets {
		desired += replicas(rs)
		available += r.pods.available(rs)
	}
	return desired, available
}
