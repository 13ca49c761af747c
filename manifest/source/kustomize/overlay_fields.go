package kustomize

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// editFields edits fields into a kustomization. It may modify both, but no value inside the kustomization.
func editFields(k, fields *yamltree.Value, overlay Overlay) {
	for i, key := range fields.Keys {
		v, old := fields.Items[i], k.Get(key.Name)
		if key.Name == "patches" && v.Type == yamltree.List { // one that is encrypted as a whole applies once decrypted
			v.Items = slices.DeleteFunc(v.Items, func(patch *yamltree.Value) bool {
				_, isHidden := overlay.Fields.Placeholders[yamltree.StringOf(patch.Get("patch"))]
				return isHidden
			})
		}
		if old == nil || old.Type != v.Type {
			old = &yamltree.Value{Type: v.Type, Position: v.Position}
		}
		switch {
		case v.Type == yamltree.Null:
			continue
		case v.Type == yamltree.List && key.Name != "buildMetadata":
			v = editList(key.Name, old, v, overlay)
		case v.Type == yamltree.Object:
			merged := yamltree.CloneOf(old)
			for j, entry := range v.Keys {
				merged.Set(entry.Name, v.Items[j])
			}
			v = merged
		}
		k.Set(key.Name, v)
	}
}

// editList returns a list field of a kustomization with more items.
func editList(field string, old, more *yamltree.Value, overlay Overlay) *yamltree.Value {
	list := yamltree.CloneOf(old)
	for _, item := range more.Items {
		i := -1
		if field == "images" || field == "replicas" {
			i = slices.IndexFunc(list.Items, func(other *yamltree.Value) bool {
				return yamltree.StringOf(other.Get("name")) == yamltree.StringOf(item.Get("name"))
			})
		}
		var replaced *yamltree.Value
		if i < 0 {
			list.Items = append(list.Items, item)
		} else {
			replaced, list.Items[i] = list.Items[i], item
		}
		if field == "images" && item.Type == yamltree.Object {
			keepImageFields(item, replaced, overlay)
		}
	}
	return list
}

// keepImageFields copies into an entry of images what it keeps of the entry that it replaces, which may be nil.
func keepImageFields(image, replaced *yamltree.Value, overlay Overlay) {
	text := func(field string) string { return yamltree.StringOf(image.Get(field)) }
	keepsVersion := overlay.MergeImages && text("newTag")+text("digest") == ""
	for _, field := range []string{"newName", "newTag", "digest"} {
		keeps := keepsVersion
		if field == "newName" {
			keeps = overlay.MergeImages && text(field) == ""
		}
		if text(field) == "*" {
			image.Remove(field)
			keeps = true
		}
		if old := replaced.Get(field); keeps && old != nil {
			image.Set(field, old)
		}
	}
}
