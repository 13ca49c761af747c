package overview

import (
	"iter"
	"slices"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Objects is the part of a snapshot that one user may read.
type Objects struct {
	View *state.Snapshot
	// Allows reports whether the user may do something with a resource in a namespace, or in the whole cluster if
	// namespace is "".
	Allows func(verb, group, resource, namespace string) bool
	// Redact returns the part of a listed object that the user may see, or nil.
	Redact func(kind object.Kind, obj object.Object) object.Object
}

func (o *Objects) mayList(kind object.Kind, namespace string) bool {
	return o.Allows("list", kind.Group, kind.Resource, namespace)
}

// visible returns the part of an object that the user may see, or nil.
func (o *Objects) visible(kind object.Kind, obj object.Object) object.Object {
	if !o.mayList(kind, "") && !o.mayList(kind, obj.GetNamespace()) {
		return nil
	}
	return o.Redact(kind, obj)
}

func (o *Objects) maySee(obj object.Object) bool { return o.visible(object.KindOf(obj), obj) != nil }

// visibleOf yields what the user may see of some objects of a kind.
func visibleOf[T object.Object](o *Objects, kind object.Kind, objects iter.Seq[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for obj := range objects {
			if seen := o.visible(kind, obj); seen != nil && !yield(seen.(T)) {
				return
			}
		}
	}
}

// list yields the visible objects of an application, or of the whole cluster if app is "".
func list[T object.Object](o *Objects, app string) iter.Seq[T] {
	return visibleOf(o, object.KindFor[T](), inApplication(o, app, state.List[T](o.View, namespaceOf(app))))
}

func listBy[T object.Object](o *Objects, index state.Index[T], value string) iter.Seq[T] {
	return visibleOf(o, object.KindFor[T](), state.ListBy(o.View, index, value))
}

// get returns an object, or false if it is hidden or does not exist.
func get[T object.Object](o *Objects, namespace, name string) (found T, ok bool) {
	if obj, exists := state.Get[T](o.View, state.Key{Namespace: namespace, Name: name}); exists {
		found, ok = o.visible(object.KindFor[T](), obj).(T)
	}
	return found, ok
}

// find is a composeview.Finder for the visible objects.
func (o *Objects) find(kind object.Kind, namespace, name string) object.Object {
	if !state.HasKind(o.View, kind) {
		return nil
	}
	if obj, ok := state.GetKind(o.View, kind, state.Key{Namespace: namespace, Name: name}); ok {
		return o.visible(kind, obj)
	}
	return nil
}

func (o *Objects) sourceOf(obj object.Object) (*object.Source, bool) {
	return get[*object.Source](o, obj.GetNamespace(), object.SourceName(object.KindOf(obj), obj.GetName()))
}

// topLevel yields the workloads without a controller, and the Pods that belong to no such workload that is visible.
func (o *Objects) topLevel(app string) iter.Seq[object.Object] {
	return func(yield func(object.Object) bool) {
		for _, kind := range object.Workloads() {
			for obj := range inApplication(o, app, state.ListKind(o.View, kind, namespaceOf(app))) {
				if metav1.GetControllerOfNoCopy(obj) != nil {
					continue // most ReplicaSets and Jobs
				}
				if seen := o.visible(kind, obj); seen != nil && !yield(seen) {
					return
				}
			}
		}
		for pod := range visibleOf(o, object.KindFor[*corev1.Pod](), inApplication(o, app, o.topLevelPods(app))) {
			if !yield(pod) {
				return
			}
		}
	}
}

// topLevelPods yields the Pods without a controller, and those whose workload is hidden. It looks for the second sort
// only in namespaces where the user may list Pods but not all workloads, so it rarely has to read all Pods.
func (o *Objects) topLevelPods(app string) iter.Seq[*corev1.Pod] {
	return func(yield func(*corev1.Pod) bool) {
		for pod := range state.ListBy(o.View, tables.PodsByOwner, "") {
			if !object.IsOneOff(pod) && !yield(pod) {
				return
			}
		}
		for _, namespace := range o.namespacesWithHiddenWorkloads(namespaceOf(app)) {
			for pod := range state.List[*corev1.Pod](o.View, namespace) {
				if metav1.GetControllerOfNoCopy(pod) != nil && o.ownerOf(pod) == nil && !yield(pod) {
					return
				}
			}
		}
	}
}

// namespacesWithHiddenWorkloads returns where the user may list Pods, but not every kind of workload.
func (o *Objects) namespacesWithHiddenWorkloads(within string) []string {
	kinds := object.Workloads()
	return slices.DeleteFunc(o.namespacesWithVisiblePods(within), func(namespace string) bool {
		return !slices.ContainsFunc(kinds, func(kind object.Kind) bool { return !o.mayList(kind, namespace) })
	})
}

// namespacesWithVisiblePods returns where the user may list Pods. "" stands for all namespaces, in the argument and in
// the result.
func (o *Objects) namespacesWithVisiblePods(within string) []string {
	pods, candidates := object.KindFor[*corev1.Pod](), []string{within}
	if within == "" && !o.mayList(pods, "") {
		candidates = o.namespacesWithBindings()
	}
	return slices.DeleteFunc(candidates, func(namespace string) bool { return !o.mayList(pods, namespace) })
}

// namespacesWithBindings returns the only namespaces in which a user can have more permissions than in all of them.
func (o *Objects) namespacesWithBindings() (namespaces []string) {
	for binding := range state.List[*rbacv1.RoleBinding](o.View, "") {
		namespaces = append(namespaces, binding.Namespace)
	}
	return slices.Compact(namespaces)
}

// ownerOf returns the top-level workload of a Pod, or nil if there is none or it is hidden.
func (o *Objects) ownerOf(pod *corev1.Pod) object.Object {
	if _, top := tables.Owners(o.View, pod); top != nil {
		return o.visible(object.KindOf(top), top)
	}
	return nil
}

// visiblePodsOf yields the visible Pods of a workload. For a Pod, it yields that Pod.
func (o *Objects) visiblePodsOf(workload object.Object) iter.Seq[*corev1.Pod] {
	if pod, ok := workload.(*corev1.Pod); ok {
		return slices.Values([]*corev1.Pod{pod})
	}
	kind := object.KindFor[*corev1.Pod]()
	return func(yield func(*corev1.Pod) bool) {
		if !o.mayList(kind, workload.GetNamespace()) {
			return
		}
		for pod := range tables.PodsOf(o.View, workload) {
			if seen, ok := o.Redact(kind, pod).(*corev1.Pod); ok && !yield(seen) {
				return
			}
		}
	}
}
