package tables

import (
	"iter"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Owner resolves an owner reference of an object in the given namespace. owner is nil if the owner is gone, or if
// another object now has its name. known is false if this binary does not know the owner's kind. In that case the owner
// may still exist.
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

// Owners returns the workloads that a Pod belongs to, as object.Owners does. creator created the Pod, and top is the
// workload that a user declared.
func Owners(r state.Reader, pod *corev1.Pod) (creator, top object.Object) {
	return object.Owners(pod, func(ref *metav1.OwnerReference) object.Object {
		owner, _ := Owner(r, pod.Namespace, ref)
		return owner
	})
}

// PodsOf yields the Pods of a workload, each with its creator: the workload itself, or a workload that it created.
func PodsOf(r state.Reader, workload object.Object) iter.Seq2[*corev1.Pod, object.Object] {
	return func(yield func(*corev1.Pod, object.Object) bool) {
		creators := []object.Object{workload}
		for rs := range state.ListBy(r, ReplicaSetsByOwner, string(workload.GetUID())) {
			creators = append(creators, rs)
		}
		for job := range state.ListBy(r, JobsByOwner, string(workload.GetUID())) {
			creators = append(creators, job)
		}
		for _, creator := range creators {
			for pod := range state.ListBy(r, PodsByOwner, string(creator.GetUID())) {
				if !yield(pod, creator) {
					return
				}
			}
		}
	}
}

// TemplateOf returns the template from which a workload created one of its Pods. StatefulSets and DaemonSets keep
// earlier templates in ControllerRevisions; if the Pod's revision is lost, TemplateOf returns the current template.
func TemplateOf(r state.Reader, creator object.Object, pod *corev1.Pod) *corev1.PodTemplateSpec {
	for revision := range state.ListBy(r, RevisionsByOwner, string(creator.GetUID())) {
		if object.RevisionHash(revision.Name) != object.PodRevisionHash(pod) {
			continue
		}
		if template, err := object.RevisionTemplate(revision); err == nil {
			return template
		}
	}
	return object.KindOf(creator).Workload.Template(creator)
}

// AllOwnersDeleted reports whether an object has owners but none of them still exists. An owner of an unknown kind
// counts as existing.
func AllOwnersDeleted(r state.Reader, o object.Object) bool {
	refs := o.GetOwnerReferences()
	for i := range refs {
		if owner, known := Owner(r, o.GetNamespace(), &refs[i]); owner != nil || !known {
			return false
		}
	}
	return len(refs) > 0
}

// HasNamespace reports whether a namespace exists. The cluster's own namespaces always do, and so does "", which
// cluster-scoped objects and their Sources have.
func HasNamespace(r state.Reader, name string) bool {
	if name == "" || object.IsBuiltInNamespace(name) {
		return true
	}
	_, ok := state.Get[*corev1.Namespace](r, state.Key{Name: name})
	return ok
}

// DeploymentOfOrphan returns the Deployment that created a Pod without a controller, or nil. After a rebuild, the Pods
// of older templates have no ReplicaSet.
func DeploymentOfOrphan(r state.Reader, pod *corev1.Pod) *appsv1.Deployment {
	name := object.DeploymentName(pod)
	if name == "" || metav1.GetControllerOfNoCopy(pod) != nil {
		return nil
	}
	d, _ := state.Get[*appsv1.Deployment](r, state.Key{Namespace: pod.Namespace, Name: name})
	return d
}

// ReplacementSpec returns the spec that Git declares for a Pod's replacement: the template of its workload or, for a
// standalone Pod, its own manifest. It returns nil if Git declares neither.
func ReplacementSpec(r state.Reader, pod *corev1.Pod) *corev1.PodSpec {
	if d := DeploymentOfOrphan(r, pod); d != nil {
		return NextSpec(r, d)
	}
	if _, top := Owners(r, pod); top != nil {
		return NextSpec(r, top)
	}
	if declared := DeclaredPod(r, pod); declared != nil {
		return &declared.Spec
	}
	return nil
}
