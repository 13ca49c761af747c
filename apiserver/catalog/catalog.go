// Package catalog lists the kinds that the API serves: stored, custom, derived from stored ones, or always empty. It
// also converts between the versions of a kind. It knows nothing of HTTP. Start at Readable.
package catalog

import (
	"slices"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// The stored kinds from which the API builds Endpoints.
var (
	//lint:ignore SA1019 Endpoints are deprecated, but clients such as Prometheus still read them
	EndpointsKind     = object.KindFor[*corev1.Endpoints]()
	EndpointSliceKind = object.KindFor[*discoveryv1.EndpointSlice]()
)

// Kinds that are derived from stored objects on request.
var (
	EventsV1Kind = object.Kind{
		GroupVersionKind: eventsv1.SchemeGroupVersion.WithKind("Event"),
		Resource:         "events",
		Namespaced:       true,
		New:              func() object.Object { return &eventsv1.Event{} },
	}
	LeaseKind = object.Kind{
		GroupVersionKind: coordinationv1.SchemeGroupVersion.WithKind("Lease"),
		Resource:         "leases",
		Namespaced:       true,
		New:              func() object.Object { return &coordinationv1.Lease{} },
	}
)

// Readable returns the kinds that can be listed and watched.
func Readable(s *state.Store) []object.Kind {
	custom := state.CustomKinds(s.View())
	builtIn := slices.DeleteFunc(WithSchema(s), func(k object.Kind) bool { return isShadowed(k, custom) })
	return slices.Concat(builtIn, absentKinds(), custom)
}

// isShadowed reports whether a custom kind takes the place of a built-in kind; see state.CustomKinds.
func isShadowed(k object.Kind, custom []object.Kind) bool {
	return slices.ContainsFunc(custom, func(c object.Kind) bool { return c.GroupVersionKind == k.GroupVersionKind })
}

// WithSchema returns the built-in kinds that have an OpenAPI schema: the stored kinds and the derived kinds.
func WithSchema(s *state.Store) []object.Kind {
	view := s.View()
	stored := slices.DeleteFunc(object.Kinds(), func(k object.Kind) bool { return !state.HasKind(view, k) })
	return append(stored, EventsV1Kind, LeaseKind, AutoscalerV1Kind)
}

// yieldsToCustom reports whether a name of a built-in kind means a custom kind if there is one, as "backups" does.
func yieldsToCustom(name string) bool {
	kind, ok := object.ByName(name)
	return ok && kind.Since >= object.BackupsLevel
}

// ByName is like object.ByName, but also knows custom kinds.
func ByName(view state.Reader, name string) (object.Kind, bool) {
	custom := state.CustomKinds(view)
	if kind, ok := object.FindKind(custom, name); ok && yieldsToCustom(name) {
		return kind, true
	}
	if kind, ok := object.ByName(name); ok && !isShadowed(kind, custom) {
		return kind, true
	}
	return object.FindKind(custom, name)
}

// GroupVersions returns the groups and versions of kinds, without duplicates and in the same order.
func GroupVersions(kinds []object.Kind) (gvs []schema.GroupVersion) {
	for _, k := range kinds {
		if !slices.Contains(gvs, k.GroupVersion()) {
			gvs = append(gvs, k.GroupVersion())
		}
	}
	return gvs
}

// IsPod reports whether a kind is Pod.
func IsPod(k object.Kind) bool { return k.Group == "" && k.Kind == "Pod" }

// IsControlledByKind reports whether an object's controller has the given kind.
func IsControlledByKind(obj object.Object, kind string) bool {
	ref := metav1.GetControllerOfNoCopy(obj)
	return ref != nil && ref.Kind == kind
}

// TypeMeta returns the kind and apiVersion that objects of a kind carry.
func TypeMeta(kind object.Kind) metav1.TypeMeta {
	return metav1.TypeMeta{Kind: kind.Kind, APIVersion: kind.GroupVersion().String()}
}
