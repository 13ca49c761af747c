package podcontrol

import (
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Adopt makes a workload the controller of the Pods that Adoptable returns. It reports whether there were any.
func Adopt(tx *state.Txn, workload object.Object) bool {
	found := Adoptable(tx, workload)
	for _, pod := range found {
		adopted := pod.DeepCopy()
		gvk := object.KindOf(workload).GroupVersionKind
		adopted.OwnerReferences = append(adopted.OwnerReferences, *metav1.NewControllerRef(workload, gvk))
		tx.Update(adopted)
	}
	return len(found) > 0
}

// Adoptable returns the Pods that a workload must adopt.
func Adoptable(r state.Reader, workload object.Object) []*corev1.Pod {
	indexKey := workload.GetNamespace()
	selector := object.KindOf(workload).Workload.Selector(workload)
	if hash := selector.MatchLabels[appsv1.DefaultDeploymentUniqueLabelKey]; hash != "" {
		indexKey += "/" + hash
	}
	var found []*corev1.Pod
	for pod := range state.ListBy(r, tables.OrphanPods, indexKey) {
		if CanAdopt(r, workload, pod) {
			found = append(found, pod)
		}
	}
	return found
}

// CanAdopt reports whether a workload adopts a Pod that has no controller. The Pod must be active and match the
// selector. These Pods are never adopted:
//   - A Pod that the repository declares. It would be deleted as surplus and recreated in an endless loop.
//   - A Pod created for another workload that also selects it. In a rebuilt cluster no Pod has a controller, so
//     workloads with the same labels would take each other's Pods.
//   - A Pod whose name does not match, if the workload gives its Pods stable names.
//   - A Pod created for a Job. Jobs adopt by other rules: see JobOf.
func CanAdopt(r state.Reader, workload object.Object, pod *corev1.Pod) bool {
	kind := object.KindOf(workload).Workload
	setName, _, _ := object.SplitOrdinal(pod.Name)
	if kind.StableIdentity && setName != workload.GetName() || object.IsJobPod(pod) {
		return false
	}
	selector := kind.Selector(workload)
	return Active(pod) && Selects(selector, pod.Labels) && !tables.IsDeclared(r, pod) &&
		!createdByOtherWorkload(r, workload, pod)
}

// createdByOtherWorkload reports whether the Pod's generateName names another workload that also selects the Pod. It
// returns false if generateName was truncated.
func createdByOtherWorkload(r state.Reader, workload object.Object, pod *corev1.Pod) bool {
	ownerName, ok := strings.CutSuffix(pod.GenerateName, "-")
	if !ok || ownerName == workload.GetName() {
		return false
	}
	for _, kind := range object.Workloads() {
		if !kind.Workload.CreatesPods() {
			continue
		}
		if other, ok := state.GetKind(r, kind, state.Key{Namespace: pod.Namespace, Name: ownerName}); ok {
			return Selects(kind.Workload.Selector(other), pod.Labels)
		}
	}
	d, ok := DeploymentOf(r, pod)
	// A declared ReplicaSet may have been adopted by d, but d's own ReplicaSet created the Pod.
	return ok && (!metav1.IsControlledBy(workload, d) || tables.IsDeclared(r, workload))
}

// DeploymentOf returns the Deployment that a Pod was created for, according to the Pod's generateName. It returns false
// unless that Deployment exists and selects the Pod.
func DeploymentOf(r state.Reader, pod *corev1.Pod) (*appsv1.Deployment, bool) {
	key := state.Key{Namespace: pod.Namespace, Name: object.DeploymentName(pod)}
	d, ok := state.Get[*appsv1.Deployment](r, key)
	return d, ok && Selects(d.Spec.Selector, pod.Labels)
}
