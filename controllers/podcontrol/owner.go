package podcontrol

import (
	"slices"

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

// OwnersOf adds the workload of type T that owns a Pod or a ReplicaSet or, if that has no controller, the workloads
// that may adopt it.
func OwnersOf[T, O object.Object](r state.Reader, owned O, add func(state.Key)) {
	kind := object.KindFor[T]()
	if ref := metav1.GetControllerOfNoCopy(owned); ref != nil {
		if ref.Kind == kind.Kind {
			add(state.Key{Namespace: owned.GetNamespace(), Name: ref.Name})
		}
		return
	}
	for workload := range state.List[T](r, owned.GetNamespace()) {
		if Selects(kind.Workload.Selector(workload), owned.GetLabels()) {
			add(state.KeyOf(workload))
		}
	}
}
