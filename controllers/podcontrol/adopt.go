package podcontrol

import (
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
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
	where := workload.GetNamespace()
	selector := object.KindOf(workload).Workload.Selector(workload)
	if hash := selector.MatchLabels[appsv1.DefaultDeploymentUniqueLabelKey]; hash != "" {
		where += "/" + hash
	}
	var found []*corev1.Pod
	for pod := range state.ListBy(r, tables.OrphanPods, where) {
		if Adopts(r, workload, pod) {
			found = append(found, pod)
		}
	}
	return found
}

// Adopts reports whether a workload adopts a Pod that has no controller. The Pod must be active and match the selector.
// These Pods are never adopted:
//   - A Pod that the repository declares. It would be deleted as surplus and recreated in an endless loop.
//   - A Pod created for another workload that also selects it. In a rebuilt cluster no Pod has a controller, so
//     workloads with the same labels would take each other's Pods.
//   - A Pod whose name does not fit, if the workload gives its Pods stable names.
//   - A Pod created for a Job. Jobs adopt by other rules: see JobOf.
func Adopts(r state.Reader, workload object.Object, pod *corev1.Pod) bool {
	kind := object.KindOf(workload).Workload
	if set, _, _ := object.SplitOrdinal(pod.Name); kind.Sticky && set != workload.GetName() || object.OfJob(pod) {
		return false
	}
	selector := kind.Selector(workload)
	return Active(pod) && Selects(selector, pod.Labels) && !Declared(r, pod) && !madeForAnother(r, workload, pod)
}

// madeForAnother reports whether the Pod's generateName is that of another workload which selects it. It returns false
// if that name was shortened.
func madeForAnother(r state.Reader, workload object.Object, pod *corev1.Pod) bool {
	maker, ok := strings.CutSuffix(pod.GenerateName, "-")
	if !ok || maker == workload.GetName() {
		return false
	}
	for _, kind := range object.Workloads() {
		if !kind.Workload.MakesPods() {
			continue
		}
		if other, ok := state.GetKind(r, kind, state.Key{Namespace: pod.Namespace, Name: maker}); ok {
			return Selects(kind.Workload.Selector(other), pod.Labels)
		}
	}
	d, ok := MadeFor(r, pod)
	// A declared ReplicaSet may have been adopted by d, but d's own ReplicaSet created the Pod.
	return ok && (!metav1.IsControlledBy(workload, d) || Declared(r, workload))
}

// MadeFor returns the Deployment that a Pod was created for, as its generateName tells, if that exists and selects the
// Pod.
func MadeFor(r state.Reader, pod *corev1.Pod) (*appsv1.Deployment, bool) {
	suffix := "-" + pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey] + "-"
	name, ok := strings.CutSuffix(pod.GenerateName, suffix)
	if !ok {
		return nil, false
	}
	d, ok := state.Get[*appsv1.Deployment](r, state.Key{Namespace: pod.Namespace, Name: name})
	return d, ok && Selects(d.Spec.Selector, pod.Labels)
}
