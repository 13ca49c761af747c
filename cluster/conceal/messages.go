package conceal

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/state"
)

// Message returns a message without the encrypted values of the objects that it is about. Call it before the message
// is stored: it may outlive these values, and health reports and webhooks quote it.
func Message(r state.Reader, message string, about ...object.Object) string {
	if message == "" {
		return ""
	}
	sources := Sources{View: r}
	var values []string
	for _, obj := range about {
		values = append(values, withoutNameParts(obj, sources.valuesUsedBy(obj))...)
	}
	if len(values) == 0 {
		return message
	}
	return replacerOf(values).Replace(message)
}

// Output is like Message for what a Pod's container has printed. It also hides the given secrets, and parts of values.
func Output(r state.Reader, output string, pod *corev1.Pod, secrets ...[]byte) string {
	if output == "" {
		return ""
	}
	sources := Sources{View: r}
	values := withoutNameParts(pod, sources.valuesUsedBy(pod))
	for _, secret := range secrets {
		values = append(values, string(secret))
	}
	if len(values) == 0 {
		return output
	}
	return redact.Parts(output, values...)
}

// Path returns the path of a rule of a route, unless it comes from an encrypted value. ok is false if it is hidden.
func Path(r state.Reader, route object.Object, path string) (shown string, ok bool) {
	sources := Sources{View: r}
	hasPath := func(value string) bool { return strings.Contains(value, path) }
	if len(path) > len("/") && slices.ContainsFunc(sources.valuesOf(route), hasPath) {
		return redact.Hidden, false
	}
	return path, true
}

// valuesOf returns the encrypted texts of obj, which may be nil.
func (s *Sources) valuesOf(obj object.Object) []string {
	if obj == nil {
		return nil
	}
	return textsAt(obj, s.pathsOf(object.KindOf(obj), obj))
}

// valuesUsedBy is like valuesOf, but includes a Pod's ConfigMaps and a volume's class.
func (s *Sources) valuesUsedBy(obj object.Object) []string {
	origin, _ := s.originOf(obj)
	values := append(s.valuesOf(obj), s.valuesOf(origin)...)
	pod, isPod := obj.(*corev1.Pod)
	if !isPod {
		return values
	}
	seen := map[string]bool{}
	for ref := range podspec.References(&pod.Spec) {
		if ref.Kind == "ConfigMap" && !seen[ref.Name] {
			seen[ref.Name] = true
			config := s.find("v1", "ConfigMap", state.Key{Namespace: pod.Namespace, Name: ref.Name})
			values = append(values, s.valuesOf(config)...)
		}
	}
	return values
}
