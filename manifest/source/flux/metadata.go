package flux

import (
	"fmt"
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

type commonMetadata struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
}

// apply adds the labels and annotations to each object of a unit. Templates and selectors are not changed.
func (m commonMetadata) apply(unit source.Unit) source.Unit {
	if len(m.Labels)+len(m.Annotations) == 0 {
		return unit
	}
	key := filetree.ContentID(fmt.Appendf(nil, "metadata %q", m))
	return source.Transform(unit, key, func(doc source.Document) (source.Document, []object.Problem) {
		if metadata := doc.Value.Get("metadata"); metadata != nil && metadata.Type == yamltree.Object {
			metadata = yamltree.CloneOf(metadata)
			setEntries(metadata, "labels", m.Labels)
			setEntries(metadata, "annotations", m.Annotations)
			doc.Value = yamltree.CloneOf(doc.Value)
			doc.Value.Set("metadata", metadata)
		}
		return doc, nil
	})
}

func setEntries(metadata *yamltree.Value, field string, entries map[string]string) {
	all := metadata.Get(field)
	if all == nil || all.Type == yamltree.Null {
		all = &yamltree.Value{Type: yamltree.Object, Position: metadata.Position}
	}
	if len(entries) == 0 || all.Type != yamltree.Object { // the decoder reports the wrong type
		return
	}
	all = yamltree.CloneOf(all)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		all.Set(name, yamltree.NewString(entries[name], all.Position))
	}
	metadata.Set(field, all)
}
