package plan

import (
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Plans treat custom objects in their stored form, as CustomObjects. Only reports and messages show the custom kind.

// storedKind looks up a kind that can appear in a Source.
func storedKind(gvk schema.GroupVersionKind) (object.Kind, bool) {
	if kind, ok := object.ByGVK(gvk); ok {
		return kind, true
	}
	if kind := object.KindFor[*object.CustomObject](); kind.GroupVersionKind == gvk {
		return kind, true
	}
	return object.Kind{}, false
}

// displayKindAndKey returns the kind and key of a change's object as shown to users.
func (c *Change) displayKindAndKey() (object.Kind, state.Key) {
	for _, obj := range []object.Object{c.After, c.Before} {
		if stored, ok := obj.(*object.CustomObject); ok {
			custom := stored.Unwrap()
			return object.KindOf(custom), state.KeyOf(custom)
		}
	}
	return c.Kind, c.Key
}

// acceptNames keeps the status of a changed CustomResourceDefinition in sync with its spec.
func (c *Change) acceptNames(tx *state.Txn) {
	if definition, ok := c.After.(*object.Definition); ok {
		tx.SetStatus(definition)
	}
}
