package decode

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// decodeList reads the items of a list as if each were a document.
func (d *Decoder) decodeList(v *yamltree.Value) {
	for i, k := range v.Keys {
		switch k.Name {
		case "apiVersion", "kind", "items":
		case "metadata":
			d.checkListMetadata(v.Items[i])
		default:
			d.Problems.Addf(object.CodeUnknownField, k.Position, "%s",
				apifield.UnknownMessage(k.Name, display.Closest(k.Name, []string{"items"}), false))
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
	for _, item := range source.ListItems(v) {
		_, isList := source.ListKind(item)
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
