package podcontrol

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// RestoreConfigChanges copies the config-change counter from a workload's running Pods to its template, and reports
// whether it wrote anything. After a cluster is rebuilt, only the Pods still have the counter. The counter is part of
// the template, so losing it would replace all Pods, and a rebuild must not restart any.
func RestoreConfigChanges(tx *state.Txn, workload object.Object) bool {
	template := object.KindOf(workload).Workload.Template
	if object.ConfigChanges(template(workload).Annotations) > 0 {
		return false
	}
	lost := LostConfigChanges(tx, workload)
	if lost == 0 {
		return false
	}
	restored := workload.DeepCopyObject().(object.Object)
	object.SetConfigChanges(template(restored), lost)
	tx.Update(restored)
	return true
}

// LostConfigChanges returns the highest counter of a workload's orphaned Pods, or 0 if it is too late to restore it.
func LostConfigChanges(r state.Reader, workload object.Object) (highest int) {
	for pod := range state.ListBy(r, tables.OrphanPods, workload.GetNamespace()) {
		if n := object.ConfigChanges(pod.Annotations); n > highest && belongsTo(r, workload, pod) {
			highest = n
		}
	}
	if highest == 0 || hasHistory(r, workload) && hasScheduledPod(r, workload) {
		return 0
	}
	return highest
}

// RestoresConfigChanges adds the Deployment whose counter a Pod may restore, when its node has returned late.
func RestoresConfigChanges(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
	if len(pod.OwnerReferences) == 0 && object.ConfigChanges(pod.Annotations) > 0 {
		if d, ok := DeploymentOf(r, pod); ok {
			add(state.KeyOf(d))
		}
	}
}

// hasScheduledPod reports whether one of a workload's own Pods is on a node. Until then, a node that returns late can
// still restore the counter.
func hasScheduledPod(r state.Reader, workload object.Object) bool {
	for pod := range tables.PodsOf(r, workload) {
		if pod.Spec.NodeName != "" {
			return true
		}
	}
	return false
}

// hasHistory reports whether a workload has recorded a template in this store.
func hasHistory(r state.Reader, workload object.Object) bool {
	for range state.ListBy(r, tables.ReplicaSetsByOwner, string(workload.GetUID())) {
		return true
	}
	for range state.ListBy(r, tables.RevisionsByOwner, string(workload.GetUID())) {
		return true
	}
	return false
}

// belongsTo reports whether a Pod without a controller was created for the workload.
func belongsTo(r state.Reader, workload object.Object, pod *corev1.Pod) bool {
	if object.KindOf(workload).Workload.CreatesPods() {
		return CanAdopt(r, workload, pod)
	}
	d, ok := DeploymentOf(r, pod)
	return ok && d.UID == workload.GetUID()
}
