package object

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/runtime/schema"
)

// StoredKinds lists every kind in the store: Kinds and the internal ones.
func StoredKinds() []Kind { return slices.Concat(kinds, internalKinds) }

// Kinds lists every kind that users can see. Namespaces and Nodes come before the kinds that depend on them.
func Kinds() []Kind { return slices.Clone(kinds) }

// ByResource compares kinds in the order in which Kubernetes lists them: by group, the core group first, then by
// resource.
func ByResource(a, b Kind) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Resource, b.Resource))
}

// ByGVK finds a kind by group, version and kind.
func ByGVK(gvk schema.GroupVersionKind) (Kind, bool) {
	for i := range kinds { // without copying each Kind, since this runs for every owner of every Pod
		if kinds[i].GroupVersionKind == gvk {
			return kinds[i], true
		}
	}
	return Kind{}, false
}

// ByName finds a kind by any name that kubectl accepts: plural, singular, short name or Kind, in any letter case, with
// or without ".group".
func ByName(name string) (Kind, bool) { return FindKind(kinds, name) }

// WorkloadKind returns a kind if it runs Pods from a template.
func WorkloadKind(wanted schema.GroupKind) (Kind, bool) {
	return findKind(func(k Kind) bool { return k.GroupKind() == wanted && k.Workload != nil })
}

// AddonKind returns the kind of a foreign tool, given any of its versions.
func AddonKind(gvk schema.GroupVersionKind) (Kind, bool) {
	version := gvk.GroupVersion()
	for i := range kinds {
		a := kinds[i].Addon
		if a != nil && a.Name == gvk.Kind && (a.Version == version || slices.Contains(a.OtherVersions, version)) {
			return kinds[i], true
		}
	}
	return Kind{}, false
}

// KindOf returns the kind of an object by its Go type; TypeMeta does not matter. It panics if the type is unknown.
func KindOf(obj Object) Kind {
	k, ok := byType[reflect.TypeOf(obj)]
	if custom, isCustom := obj.(*Custom); isCustom {
		return custom.kind()
	}
	if !ok {
		panic(fmt.Sprintf("object: %T is not a registered kind", obj))
	}
	return k
}

// KindFor returns the kind whose objects have type T.
func KindFor[T Object]() Kind {
	var zero T
	return KindOf(zero)
}

// byType maps the Go type of a kind's objects to the kind. It never changes.
var byType = func() map[reflect.Type]Kind {
	m := make(map[reflect.Type]Kind, len(kinds)+len(internalKinds))
	for _, k := range StoredKinds() {
		m[reflect.TypeOf(k.New())] = k
	}
	return m
}()

func findKind(match func(Kind) bool) (Kind, bool) {
	i := slices.IndexFunc(kinds, match)
	if i < 0 {
		return Kind{}, false
	}
	return kinds[i], true
}
