package podcontrol

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// StopsFirst reports whether a Deployment stops all its old Pods before it starts a new one, whatever its strategy is.
func StopsFirst(r state.Reader, d *appsv1.Deployment) bool {
	isRecreated := d.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType
	return isRecreated || volumes.IsSingleWriter(r, d) || isWorker(r, d)
}

// isWorker reports whether a service that overlaps by default is seen to listen on no port. It may be a scheduler that
// another service lists in depends_on, and two of those would run each task twice.
func isWorker(r state.Reader, d *appsv1.Deployment) bool {
	if !overlap.IsPreferred(d) || ptr.Deref(d.Spec.Replicas, 1) > 1 {
		return false
	}
	isSeen := false
	for pod, creator := range tables.PodsOf(r, d) {
		ports, known := listening.ReachablePorts(pod)
		if len(ports) > 0 {
			return false
		}
		isOld := !SameTemplate(tables.TemplateOf(r, creator, pod), &d.Spec.Template)
		isSeen = isSeen || known && isOld
	}
	return isSeen
}

// MayGiveWay reports whether an old Pod may stop for a new one that cannot be scheduled beside it. That is allowed if
// the user has not asked for overlap, or if a volume ties both to one node.
func MayGiveWay(r state.Reader, d *appsv1.Deployment) bool {
	isSingle := ptr.Deref(d.Spec.Replicas, 1) == 1
	return overlap.IsPreferred(d) || isSingle && volumes.WritesSingleNodeVolume(r, d.Namespace, &d.Spec.Template.Spec)
}

// IsUnschedulable reports whether the scheduler has found no node for a Pod.
func IsUnschedulable(pod *corev1.Pod) bool {
	return podstatus.PodCondition(pod, corev1.PodScheduled).Reason == corev1.PodReasonUnschedulable
}

// UsersOfClaim adds the workloads of type T whose Pods use a claim.
func UsersOfClaim[T object.Object](r state.Reader, claim *corev1.PersistentVolumeClaim, add func(state.Key)) {
	addWorkloads[T](r, state.ListBy(r, tables.PodsByClaim, state.KeyOf(claim).String()), add)
}
