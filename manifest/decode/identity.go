package decode

import (
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Identity identifies an object: two declarations with the same identity declare the same object.
type Identity struct{ Kind, Namespace, Name string }

func identityOf(kind object.Kind, obj object.Object) Identity {
	id := Identity{Kind: kind.Kind, Name: obj.GetName()}
	if kind.Namespaced {
		id.Namespace = obj.GetNamespace()
	}
	return id
}

// String returns namespace/name, shortened for messages.
func (i Identity) String() string {
	if i.Namespace == "" {
		return display.Shorten(i.Name)
	}
	return display.Shorten(i.Namespace) + "/" + display.Shorten(i.Name)
}
