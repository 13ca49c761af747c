package deployment

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// oldPodsHoldVolume reports whether old Pods of the Deployment still use a volume through a claim that has since been
// renamed. No new Pod can start until all those Pods have stopped, so a rolling update would never finish.
func (r *deploymentSync) oldPodsHoldVolume() bool {
	return slices.ContainsFunc(volumes.BlockingPods(r.tx, r.d.Namespace, &r.d.Spec.Template.Spec),
		func(pod *corev1.Pod) bool { return createdBy(r.d, pod) })
}

// deleteOldOrphans deletes orphaned Pods of older templates, which nodes report after a cluster rebuild. These Pods
// have no ReplicaSet to scale down, and the garbage collector would keep them until the new Pods are available.
func (r *deploymentSync) deleteOldOrphans() {
	if r.newRS == nil || r.awaited != "" {
		return
	}
	const hash = appsv1.DefaultDeploymentUniqueLabelKey
	for _, pod := range slices.Collect(state.ListBy(r.tx, tables.OrphanPods, r.d.Namespace)) {
		old := createdBy(r.d, pod) && pod.Labels[hash] != r.newRS.Labels[hash]
		if old && pod.DeletionTimestamp == nil && !tables.IsDeclared(r.tx, pod) {
			podcontrol.Delete(r.tx, pod, r.now)
		}
	}
}
