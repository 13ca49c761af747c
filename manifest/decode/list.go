package decode

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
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
		items[i] = yamltree.CloneOf(item)
		items[i].Set("apiVersion", yamltree.NewString(yamltree.StringOf(v.Get("apiVersion")), item.Position))
		items[i].Set("kind", yamltree.NewString(kind, item.Position))
	}
	return items
}

// decodeList reads the items of a list as if each were a document.
func (d *Decoder) decodeList(v *yamltree.Value) {
	for i, k := range v.Keys {
		switch k.Name {
		case "apiVersion", "kind", "items":
		case "metadata":
			d.checkListMetadata(v.Items[i])
		default:
			d.Problems.Addf(object.CodeUnknownField, k.Position, "%s",
				unknownFieldMessage(k.Name, display.Closest(k.Name, []string{"items"}), false))
		}
	}
	items := v.Get("items")
	switch {
	case items == nil || items.Type == yamltree.Null:
		return
	case items.Type != yamltree.List:
		d.Problems.FailDocument(object.CodeInvalidManifest, items.Position, "items must be a list, not %s", items.Type)
		return
	}
	for _, item := range ListItems(v) {
		_, isList := ListKind(item)
		switch {
		case item.Type != yamltree.Object:
			d.Problems.FailDocument(object.CodeInvalidManifest, item.Position,
				"item is not an object with apiVersion and kind, but %s", item.Type)
		case isList:
			d.Problems.FailDocument(object.CodeInvalidManifest, item.Position,
				"is a List inside a List: move its items to the outer one")
		default:
			d.decodeObject(item)
		}
	}
}

// checkListMetadata only accepts the metadata that an API server adds to a list that it returns.
func (d *Decoder) checkListMetadata(v *yamltree.Value) {
	for _, k := range v.Keys {
		if !slices.Contains([]string{"resourceVersion", "selfLink", "continue", "remainingItemCount"}, k.Name) {
			d.Problems.Addf(object.CodeUnknownField, k.Position,
				"a List has no metadata of its own: remove %s", apifield.DescribeKey(k.Name))
		}
	}
}
