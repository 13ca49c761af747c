package deployment

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The functions below count the Pods in the store. The status of a ReplicaSet may be one reconcile behind, and then the
// bounds would be violated for a moment.

// wanted returns the Deployment's replicas.
func (r *rollout) wanted() int32 { return ptr.Deref(r.d.Spec.Replicas, 1) }

// maxSurge returns how many Pods more than wanted are allowed.
func (r *rollout) maxSurge() int32 {
	surge, _ := r.fenceposts()
	return surge
}

// maxUnavailable returns how many of the wanted Pods may be unavailable.
func (r *rollout) maxUnavailable() int32 {
	_, unavailable := r.fenceposts()
	return min(unavailable, r.wanted())
}

// fenceposts resolves percentages as Kubernetes does: it rounds surge up and unavailable down. If both are 0, one Pod
// may be unavailable, or the rollout could not start.
func (r *rollout) fenceposts() (surge, unavailable int32) {
	params := r.d.Spec.Strategy.RollingUpdate
	if !r.rolling() || params == nil {
		return 0, 0
	}
	surge = count(intstr.GetScaledValueFromIntOrPercent(value(params.MaxSurge), int(r.wanted()), true))
	unavailable = count(intstr.GetScaledValueFromIntOrPercent(value(params.MaxUnavailable), int(r.wanted()), false))
	if surge == 0 && unavailable == 0 {
		unavailable = 1
	}
	return surge, unavailable
}

func value(v *intstr.IntOrString) *intstr.IntOrString {
	return intstr.ValueOrDefault(v, intstr.FromInt32(0))
}

// count returns n, or 0 for a malformed value, which validation rejects anyway.
func count(n int, err error) int32 {
	if err != nil {
		return 0
	}
	return int32(n)
}

// room returns the size to which a ReplicaSet with n replicas may grow now without exceeding maxSurge. Pods that
// another ReplicaSet has yet to delete count too.
func (r *rollout) room(n int32) int32 {
	if !r.rolling() {
		return r.wanted()
	}
	total := int32(0)
	for _, rs := range r.sets {
		total += max(replicas(rs), r.pods(rs))
	}
	add := min(r.wanted()+r.maxSurge()-total, r.wanted()-n)
	return n + max(add, 0)
}

func replicas(rs *appsv1.ReplicaSet) int32 { return ptr.Deref(rs.Spec.Replicas, 1) }

// pods returns the number of active Pods of rs.
func (r *rollout) pods(rs *appsv1.ReplicaSet) int32 {
	return r.tally(rs, podcontrol.Active)
}

// available returns how many Pods of rs are available, without those that rs has yet to delete.
func (r *rollout) available(rs *appsv1.ReplicaSet) int32 {
	minReady := time.Duration(r.d.Spec.MinReadySeconds) * time.Second
	n := r.tally(rs, func(pod *corev1.Pod) bool {
		wait, ready := podcontrol.AvailableIn(pod, minReady, r.now)
		return ready && wait == 0 && podcontrol.Active(pod)
	})
	return min(n, replicas(rs))
}

// running reports whether a Pod of rs may still run. Terminating Pods count, too.
func (r *rollout) running(rs *appsv1.ReplicaSet) bool {
	return r.tally(rs, func(pod *corev1.Pod) bool { return !object.PodFinished(pod) }) > 0
}

func (r *rollout) tally(rs *appsv1.ReplicaSet, which func(*corev1.Pod) bool) int32 {
	n := int32(0)
	for pod := range state.ListBy(r.tx, tables.PodsByOwner, string(rs.UID)) {
		if which(pod) {
			n++
		}
	}
	return n
}

// totals returns the sums over all ReplicaSets of the Deployment.
func (r *rollout) totals() (wanted, available int32) {
	for _, rs := range r.sets {
		wanted += replicas(rs)
		available += r.available(rs)
	}
	return wanted, available
}
