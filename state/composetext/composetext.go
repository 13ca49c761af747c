// Package composetext words messages about stored objects as the users of Compose projects know them. It only reads.
// The rules are in composeview.Reword.
package composetext

import (
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Reword is composeview.Reword for the objects of a store.
func Reword(r state.Reader, about object.Object, message string) string {
	return composeview.Reword(about, message, func(kind object.Kind, namespace, name string) object.Object {
		if !state.HasKind(r, kind) {
			return nil
		}
		if obj, ok := state.GetKind(r, kind, state.Key{Namespace: namespace, Name: name}); ok {
			return obj
		}
		return nil
	})
}
