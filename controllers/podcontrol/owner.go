package podcontrol

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Release removes a workload from the owners of a Pod or a ReplicaSet.
func Release(tx *state.Txn, workload, owned object.Object) {
	isWorkload := func(ref metav1.OwnerReference) bool { return ref.UID == workload.GetUID() }
	released := object.ShallowCopy(owned)
	released.SetOwnerReferences(slices.DeleteFunc(slices.Clone(owned.GetOwnerReferences()), isWorkload))
	tx.Update(released)
}

// OwnersOfPod adds the workload of type T that owns the Pod or, if the Pod has no controller, the workloads that may
// adopt it.
func OwnersOfPod[T object.Object](r state.Reader, pod *corev1.Pod, add func(state.Key)) {
	kind := object.KindFor[T]()
	if ref := metav1.GetControllerOfNoCopy(pod); ref != nil {
		if ref.Kind == kind.Kind {
			add(state.Key{Namespace: pod.Namespace, Name: ref.Name})
		}
		return
	}
	for workload := range state.List[T](r, pod.Namespace) {
		if Selects(kind.Workload.Selector(workload), pod.Labels) {
			add(state.KeyOf(workload))
		}
	}
}
