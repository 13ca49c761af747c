// Package conceal hides the values that are encrypted in Git, in objects of every kind and in the copies that
// controllers make of them. Package auth decides from whom. Start at Sources.Hide, or at Message.
package conceal

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxParents is the longest chain above an object: a claim's Pod, its Job and its CronJob.
const maxParents = 3

// Hide returns a copy of obj without the values that are encrypted in Git, or obj itself if it has none.
func (s *Sources) Hide(kind object.Kind, obj object.Object) object.Object {
	paths := s.pathsOf(kind, obj)
	origin, copies := s.originOf(obj)
	values := s.valuesOf(origin)
	if len(paths) == 0 && len(values) == 0 {
		return obj
	}
	values = append(values, textsAt(obj, paths)...)
	hidden := hideFields(obj, paths)
	return hideCopies(hidden, append(copies, []string{"status"}), values)
}

// pathsOf returns the fields of obj that are encrypted in its declaration, or in that of a parent.
func (s *Sources) pathsOf(kind object.Kind, obj object.Object) (paths [][]string) {
	if _, isSource := obj.(*object.Source); isSource {
		return nil // its annotation describes another object
	}
	fields := s.fieldsOf(kind, obj)
	child := obj
	for range maxParents {
		child = s.parentOf(child)
		if child == nil {
			break
		}
		fields = append(fields, s.fieldsOf(object.KindOf(child), child)...)
	}
	for _, f := range fields {
		if !isExempt(kind, f.Path) {
			paths = append(paths, relocate(kind, obj, f.Path))
		}
	}
	return paths
}

// parentOf returns the object from whose template or metadata obj is made, or nil.
func (s *Sources) parentOf(obj object.Object) object.Object {
	key := state.KeyOf(obj)
	if ref := metav1.GetControllerOfNoCopy(obj); ref != nil {
		return s.find(ref.APIVersion, ref.Kind, state.Key{Namespace: key.Namespace, Name: ref.Name})
	}
	switch obj.(type) {
	//lint:ignore SA1019 Endpoints are deprecated, but the API still serves them
	case *corev1.Endpoints:
		return s.find("v1", "Service", key)
	case *corev1.PersistentVolumeClaim:
		return s.statefulSetOf(key)
	}
	return nil
}

// statefulSetOf returns the StatefulSet that may have created the claim <template>-<StatefulSet>-<ordinal>, or nil.
func (s *Sources) statefulSetOf(claim state.Key) object.Object {
	prefix, _, _ := object.SplitOrdinal(claim.Name)
	for i, c := range prefix {
		if c != '-' {
			continue
		}
		set, ok := state.Get[*appsv1.StatefulSet](s.View, state.Key{Namespace: claim.Namespace, Name: prefix[i+1:]})
		isTemplate := func(t corev1.PersistentVolumeClaim) bool { return t.Name == prefix[:i] }
		if ok && slices.ContainsFunc(set.Spec.VolumeClaimTemplates, isTemplate) {
			return set
		}
	}
	return nil
}

// isExempt reports whether a field is a Secret's data, which is hidden in its own way, or the name of a container,
// which clients need in order to ask for a log.
func isExempt(kind object.Kind, path []string) bool {
	n := len(path)
	if n == 0 || kind.Redact != nil && path[0] == "data" {
		return true
	}
	return n > 3 && path[n-1] == "name" && (path[n-3] == "containers" || path[n-3] == "initContainers")
}

// relocate returns where obj has a field of its parent's template.
func relocate(kind object.Kind, obj object.Object, path []string) []string {
	if _, isClaim := obj.(*corev1.PersistentVolumeClaim); isClaim {
		return withinClaimTemplate(path)
	}
	_, isPod := obj.(*corev1.Pod)
	_, isRevision := obj.(*appsv1.ControllerRevision)
	if isPod || kind.Workload != nil && !strings.HasPrefix(kind.Workload.PodSpec, "spec.jobTemplate.") {
		path = trimPrefix(path, "spec", "jobTemplate")
	}
	switch {
	case isPod:
		return trimPrefix(path, "spec", "template")
	case isRevision && path[0] == "spec":
		return slices.Concat([]string{"data"}, path)
	}
	return path
}

// withinClaimTemplate returns the part of a path below a template for claims, or else the whole path.
func withinClaimTemplate(path []string) []string {
	if i := slices.Index(path, "volumeClaimTemplate"); i >= 0 && i+1 < len(path) {
		return path[i+1:]
	}
	if i := slices.Index(path, "volumeClaimTemplates"); i >= 0 && i+2 < len(path) {
		return path[i+2:]
	}
	return path
}

func trimPrefix(path []string, prefix ...string) []string {
	if len(path) > len(prefix) && slices.Equal(path[:len(prefix)], prefix) {
		return path[len(prefix):]
	}
	return path
}

// originOf returns another object whose values obj may repeat, or nil, and the fields in which it may do so.
func (s *Sources) originOf(obj object.Object) (origin object.Object, copies [][]string) {
	subject := func(ref corev1.ObjectReference) object.Object {
		return s.find(ref.APIVersion, ref.Kind, state.Key{Namespace: ref.Namespace, Name: ref.Name})
	}
	switch o := obj.(type) {
	case *corev1.Event:
		return subject(o.InvolvedObject), [][]string{{"message"}}
	case *eventsv1.Event:
		return subject(o.Regarding), [][]string{{"note"}}
	case *corev1.PersistentVolume:
		class := s.find("storage.k8s.io/v1", "StorageClass", state.Key{Name: o.Spec.StorageClassName})
		return class, [][]string{{"spec"}}
	}
	return nil, nil
}

// find returns nil if there is no such object.
func (s *Sources) find(apiVersion, kindName string, key state.Key) object.Object {
	kind, ok := object.ByGVK(schema.FromAPIVersionAndKind(apiVersion, kindName))
	if !ok {
		return nil
	}
	obj, _ := state.GetKind(s.View, kind, key)
	return obj
}
