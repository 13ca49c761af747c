package deployment

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// canAdopt reports whether the Deployment may adopt a ReplicaSet without a controller. If Git declares the ReplicaSet,
// only a new Deployment adopts it. A Deployment and a ReplicaSet that are already running side by side are left as they
// are.
func (r *deploymentSync) canAdopt(rs *appsv1.ReplicaSet) bool {
	return rs.Namespace == r.d.Namespace &&
		podcontrol.Selects(r.d.Spec.Selector, rs.Labels) &&
		(r.d.Status.ObservedGeneration == 0 || !tables.IsDeclared(r.tx, rs))
}

// adopt makes the Deployment the controller of rs.
func (r *deploymentSync) adopt(rs *appsv1.ReplicaSet) {
	adopted := rs.DeepCopy()
	gvk := object.KindOf(r.d).GroupVersionKind
	adopted.OwnerReferences = append(adopted.OwnerReferences, *metav1.NewControllerRef(r.d, gvk))
	if r.hasOrphanedPods() {
		// The rebuild has reset rs to its declared size. That size would count against maxSurge and cause running Pods
		// to be stopped.
		adoptable := countPods(slices.Values(podcontrol.Adoptable(r.tx, rs)), podcontrol.Healthy)
		adopted.Spec.Replicas = new(min(replicas(rs), r.pods.healthy(rs)+adoptable))
	}
	r.tx.Update(adopted)
}

// hasOrphanedPods reports whether the Deployment has Pods without a controller, as it does after a cluster rebuild.
func (r *deploymentSync) hasOrphanedPods() bool {
	for pod := range state.ListBy(r.tx, tables.OrphanPods, r.d.Namespace) {
		if createdBy(r.d, pod) {
			return true
		}
	}
	return false
}

// createdBy reports whether one of the Deployment's ReplicaSets created the Pod. The selector is not enough,
// because other workloads may select the same labels.
func createdBy(d *appsv1.Deployment, pod *corev1.Pod) bool {
	return object.DeploymentName(pod) == d.Name && podcontrol.Selects(d.Spec.Selector, pod.Labels)
}
