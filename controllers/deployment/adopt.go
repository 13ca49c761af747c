package deployment

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// adopts reports whether the Deployment takes over a ReplicaSet without a controller. Only a new Deployment takes one
// that the repository declares, so that two workloads which already run side by side are left as they are.
func (r *rollout) adopts(rs *appsv1.ReplicaSet) bool {
	return rs.Namespace == r.d.Namespace &&
		podcontrol.Selects(r.d.Spec.Selector, rs.Labels) &&
		(r.d.Status.ObservedGeneration == 0 || !podcontrol.Declared(r.tx, rs))
}

// adopt makes the Deployment the controller of rs.
func (r *rollout) adopt(rs *appsv1.ReplicaSet) {
	adopted := rs.DeepCopy()
	gvk := object.KindOf(r.d).GroupVersionKind
	adopted.OwnerReferences = append(adopted.OwnerReferences, *metav1.NewControllerRef(r.d, gvk))
	if r.ranBefore() {
		// The rebuild has reset rs to its declared size. That would count against maxSurge, and cost running Pods.
		adopted.Spec.Replicas = new(min(replicas(rs), healthyPods(r.tx, rs)))
	}
	r.tx.Update(adopted)
}

// ranBefore reports whether nodes have reported Pods of the Deployment to a rebuilt cluster.
func (r *rollout) ranBefore() bool {
	for pod := range state.ListBy(r.tx, tables.OrphanPods, r.d.Namespace) {
		if madeBy(r.d, pod) {
			return true
		}
	}
	return false
}

// healthyPods counts the healthy Pods that rs owns or is about to adopt.
func healthyPods(r state.Reader, rs *appsv1.ReplicaSet) (n int32) {
	count := func(pod *corev1.Pod) {
		if podcontrol.Healthy(pod) {
			n++
		}
	}
	for pod := range state.ListBy(r, tables.PodsByOwner, string(rs.UID)) {
		count(pod)
	}
	for _, pod := range podcontrol.Adoptable(r, rs) {
		count(pod)
	}
	return n
}
