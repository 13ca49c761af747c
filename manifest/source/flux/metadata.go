package flux

import (
	"fmt"
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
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
		for _, name := range slices.Sorted(maps.Keys(m.Labels)) {
			doc.Value = doc.Value.WithMetadata("labels", name, m.Labels[name])
		}
		for _, name := range slices.Sorted(maps.Keys(m.Annotations)) {
			doc.Value = doc.Value.WithMetadata("annotations", name, m.Annotations[name])
		}
		return doc, nil
	})
}
