package deployment

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// withRestoredConfigChanges returns a copy of the Deployment with the count of configuration changes taken from its
// running Pods, or nil if there is nothing to restore. After a cluster is rebuilt, only the Pods still have that count.
// It is part of the template, so losing it would replace all Pods (P4).
func withRestoredConfigChanges(r state.Reader, d *appsv1.Deployment) *appsv1.Deployment {
	if object.ConfigChanges(d.Spec.Template.Annotations) > 0 {
		return nil
	}
	for range state.ListBy(r, tables.ReplicaSetsByOwner, string(d.UID)) {
		return nil // a Deployment with ReplicaSets has lost nothing
	}
	known := 0
	for pod := range state.ListBy(r, tables.OrphanPods, d.Namespace) {
		if n := object.ConfigChanges(pod.Annotations); n > known && madeBy(d, pod) {
			known = n
		}
	}
	if known == 0 {
		return nil
	}
	d = d.DeepCopy()
	object.SetConfigChanges(&d.Spec.Template, known)
	return d
}

// madeBy reports whether one of the Deployment's ReplicaSets created the Pod. The selector alone cannot tell, because
// other workloads may select the same labels.
func madeBy(d *appsv1.Deployment, pod *corev1.Pod) bool {
	set := d.Name + "-" + pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
	return pod.GenerateName == set+"-" && podcontrol.Selects(d.Spec.Selector, pod.Labels)
}
