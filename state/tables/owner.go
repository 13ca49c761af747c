package tables

import (
	"iter"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Owner returns the object that an owner reference means, for an object in a namespace. It is nil if the owner is gone,
// or if another object has its name by now. known is false if the owner's kind is unknown to this program: then the
// owner may still exist.
func Owner(r state.Reader, namespace string, ref *metav1.OwnerReference) (owner object.Object, known bool) {
	kind, ok := object.ByGVK(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind))
	if !ok {
		return nil, false
	}
	if !kind.Namespaced {
		namespace = ""
	}
	owner, ok = state.GetKind(r, kind, state.Key{Namespace: namespace, Name: ref.Name})
	if !ok || owner.GetUID() != ref.UID {
		return nil, true
	}
	return owner, true
}

// Owners returns the workloads that a Pod belongs to, as object.Owners does: the one that created it, and the one that
// a person declared.
func Owners(r state.Reader, pod *corev1.Pod) (maker, top object.Object) {
	return object.Owners(pod, func(ref *metav1.OwnerReference) object.Object {
		owner, _ := Owner(r, pod.Namespace, ref)
		return owner
	})
}

// PodsOf yields the Pods of a workload, each with what created it: the workload itself, or one that it made.
func PodsOf(r state.Reader, workload object.Object) iter.Seq2[*corev1.Pod, object.Object] {
	return func(yield func(*corev1.Pod, object.Object) bool) {
		makers := []object.Object{workload}
		for rs := range state.ListBy(r, ReplicaSetsByOwner, string(workload.GetUID())) {
			makers = append(makers, rs)
		}
		for job := range state.ListBy(r, JobsByOwner, string(workload.GetUID())) {
			makers = append(makers, job)
		}
		for _, maker := range makers {
			for pod := range state.ListBy(r, PodsByOwner, string(maker.GetUID())) {
				if !yield(pod, maker) {
					return
				}
			}
		}
	}
}

// TemplateOf returns the template from which a workload made one of its Pods. A StatefulSet keeps earlier ones in
// ControllerRevisions; if that of the Pod is lost, the result is the newest.
func TemplateOf(r state.Reader, maker object.Object, pod *corev1.Pod) *corev1.PodTemplateSpec {
	key := state.Key{Namespace: pod.Namespace, Name: pod.Labels[appsv1.ControllerRevisionHashLabelKey]}
	revision, ok := state.Get[*appsv1.ControllerRevision](r, key)
	if ok && metav1.IsControlledBy(revision, maker) {
		if template, err := object.RevisionTemplate(revision); err == nil {
			return template
		}
	}
	return object.KindOf(maker).Workload.Template(maker)
}
