package source

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// ListKind reports whether v is a list of objects, as kubectl prints it or an API server returns it. kind is the kind
// of the items. It is "" for a plain List, in which each item has its own kind.
func ListKind(v *yamltree.Value) (kind string, ok bool) {
	version, name := yamltree.StringOf(v.Get("apiVersion")), yamltree.StringOf(v.Get("kind"))
	if name == "List" {
		return "", version == "v1"
	}
	kind, ok = strings.CutSuffix(name, "List")
	if !ok || kind == "" {
		return "", false
	}
	items := v.Get("items")
	_, known := object.ByGVK(schema.FromAPIVersionAndKind(version, kind))
	return kind, known || items != nil && items.Type == yamltree.List
}

// ListItems returns the objects of a list as if each were a document. It adds apiVersion and kind to items of a typed
// list that lack them.
func ListItems(v *yamltree.Value) []*yamltree.Value {
	kind, ok := ListKind(v)
	list := v.Get("items")
	if !ok || list == nil {
		return nil
	}
	if kind == "" {
		return list.Items
	}
	items := slices.Clone(list.Items)
	for i, item := range items {
		if item.Type != yamltree.Object || item.Get("kind") != nil {
			continue
		}
		items[i] = item.With("apiVersion", yamltree.NewString(yamltree.StringOf(v.Get("apiVersion")), item.Position))
		items[i].Set("kind", yamltree.NewString(kind, item.Position))
	}
	return items
}
