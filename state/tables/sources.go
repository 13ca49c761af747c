package tables

import (
	"encoding/json"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// SourceKey returns the key of the Source of an object.
func SourceKey(kind object.Kind, key state.Key) state.Key {
	return state.Key{Namespace: key.Namespace, Name: object.SourceName(kind, key.Name)}
}

// Source returns the Source of an object that need not exist, or nil if the repository does not declare it.
func Source(r state.Reader, kind object.Kind, key state.Key) *object.Source {
	source, _ := state.Get[*object.Source](r, SourceKey(kind, key))
	return source
}

// SourceOf is Source for an object at hand.
func SourceOf(r state.Reader, obj object.Object) *object.Source {
	return Source(r, object.KindOf(obj), state.KeyOf(obj))
}

// IsDeclared reports whether the repository declares the object itself, and not only its owner.
func IsDeclared(r state.Reader, obj object.Object) bool { return SourceOf(r, obj) != nil }

// DeclaredPod returns what the repository declares for a standalone Pod, without defaults, or nil. The stored
// Pod keeps its old spec until it is replaced.
func DeclaredPod(r state.Reader, pod *corev1.Pod) *corev1.PodTemplateSpec {
	source := SourceOf(r, pod)
	var declared corev1.PodTemplateSpec
	if source == nil || json.Unmarshal(source.Spec.Declared, &declared) != nil {
		return nil
	}
	return &declared
}

// DeclaredNode returns the nodeName with which the repository declares a standalone Pod, or "".
func DeclaredNode(r state.Reader, pod *corev1.Pod) string {
	if declared := DeclaredPod(r, pod); declared != nil {
		return declared.Spec.NodeName
	}
	return ""
}
