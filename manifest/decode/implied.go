package decode

import (
	"encoding/json"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Imply returns an object that follows from d, as if it were declared in the same place.
func (d Located) Imply(kind object.Kind, metadata, spec map[string]any) (Located, []object.Problem) {
	text, _ := json.Marshal(map[string]any{ // it holds only text and numbers
		"apiVersion": kind.GroupVersion().String(),
		"kind":       kind.Kind,
		"metadata":   metadata,
		"spec":       spec,
	})
	decoder := Decoder{file: d.File, madeOf: d.MadeOf}
	for _, v := range yamltree.ParseJSON(text, &decoder.Problems) {
		v.MoveTo(d.Pos)
		decoder.declareBuiltIn(v)
	}
	if problems := decoder.Problems.Finish(); len(problems) > 0 {
		return Located{}, problems
	}
	decoder.declarations[0].Release = d.Release
	d.Declaration = &decoder.declarations[0]
	return d, nil
}
