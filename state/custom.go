package state

import (
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// This file lets GetKind, ListKind and ChangesOf read custom kinds, whose objects are all stored as CustomObjects.

// CustomKinds returns the kinds that the stored CustomResourceDefinitions define, in each of their served versions.
// It omits a kind that is also built in, unless the store has custom objects of that kind. An earlier release may have
// stored them, or the repository may run the kind's own controller, such as Traefik.
func CustomKinds(r Reader) (kinds []object.Kind) {
	if !HasKind(r, object.KindFor[*object.Definition]()) {
		return nil
	}
	for definition := range List[*object.Definition](r, "") {
		kinds = append(kinds, object.CustomKinds(definition)...)
	}
	stored := sync.OnceValue(func() map[string]bool { return storedPrefixes(r) })
	return slices.DeleteFunc(kinds, func(k object.Kind) bool {
		_, builtIn := object.ByGVK(k.GroupVersionKind)
		return builtIn && !stored()[k.StoredName("")]
	})
}

// storedPrefixes returns StoredName("") of each custom kind that has objects.
func storedPrefixes(r Reader) map[string]bool {
	prefixes := map[string]bool{}
	for stored := range List[*object.CustomObject](r, "") {
		prefixes[stored.Name[:strings.IndexByte(stored.Name, ':')+1]] = true
	}
	return prefixes
}

func getCustom(r Reader, kind object.Kind, k Key) (object.Object, bool) {
	stored, ok := Get[*object.CustomObject](r, Key{k.Namespace, kind.StoredName(k.Name)})
	if !ok {
		return nil, false
	}
	return kind.FromStored(stored), true
}

func listCustom(r Reader, kind object.Kind, namespace string) iter.Seq[object.Object] {
	prefix := kind.StoredName("")
	return func(yield func(object.Object) bool) {
		for stored := range List[*object.CustomObject](r, namespace) {
			if strings.HasPrefix(stored.Name, prefix) && !yield(kind.FromStored(stored)) {
				return
			}
		}
	}
}

func changesOfCustom(s *Store, kind object.Kind, after Version) *Feed[object.Object] {
	feed := ChangesOf(s, object.KindFor[*object.CustomObject](), after)
	feed.fromStored = kind.FromStored
	return feed
}
