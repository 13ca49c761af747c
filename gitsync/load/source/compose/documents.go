package compose

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/mainstay-cluster/mainstay/gitsync/load/apifield"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/convert"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
)

// Origins is the source.Renderer of a project. The line of a position in a document is an index into it.
type Origins struct {
	root    string
	origins []origin
}

// origin is the key that a generated value comes from.
type origin struct {
	key   project.Key
	place source.Place
}

func (o *Origins) at(pos yamltree.Position) origin {
	if pos.Line < 1 || pos.Line > len(o.origins) {
		return origin{place: source.Place{Path: o.root, Position: yamltree.Start()}}
	}
	return o.origins[pos.Line-1]
}

// Key returns the key that the value at a position comes from.
func (o *Origins) Key(pos yamltree.Position) project.Key { return o.at(pos).key }

// Locate implements source.Renderer.
func (o *Origins) Locate(pos yamltree.Position) (string, yamltree.Position) {
	place := o.at(pos).place
	return place.Path, place.Position
}

// Root implements source.Renderer.
func (o *Origins) Root() string { return o.root }

// IsEncrypted implements source.Renderer. All places are in Compose files, which are never encrypted.
func (o *Origins) IsEncrypted(string) bool { return false }

// add records the origins of an object, and returns the object as a file with one document.
func (o *Origins) add(p *project.Project, generated *convert.Object) (*source.File, error) {
	text, err := json.Marshal(generated.Value)
	if err != nil {
		return nil, fmt.Errorf("encode an object of %s: %w", o.root, err)
	}
	positions := map[string]yamltree.Position{}
	for field, key := range generated.Origins {
		place := p.Place(key)
		o.origins = append(o.origins, origin{key, place})
		positions[steps(field)] = yamltree.Position{Line: len(o.origins), Column: place.Column}
	}
	parse := func(text []byte, problems *yamltree.Problems) []*yamltree.Value {
		documents := yamltree.ParseJSON(text, problems)
		for _, v := range documents {
			if v.Get("status") != nil {
				v.Remove("status")
			}
			setPositions(v, "", positions[""], positions)
		}
		return documents
	}
	return &source.File{Text: text, Parse: parse, Renderer: o}, nil
}

// steps returns a field path in one spelling: a.b and a[b] are the same field.
func steps(field string) (joined string) {
	for field != "" {
		var step string
		step, field = apifield.CutStep(field)
		joined += "\x00" + step
	}
	return joined
}

// setPositions gives each value the position of its field, or else that of its parent.
func setPositions(v *yamltree.Value, field string, parent yamltree.Position, positions map[string]yamltree.Position) {
	v.Position = cmp.Or(positions[field], parent)
	for i, item := range v.Items {
		if v.Type == yamltree.List {
			setPositions(item, field+"\x00"+strconv.Itoa(i), v.Position, positions)
			continue
		}
		setPositions(item, field+"\x00"+v.Keys[i].Name, v.Position, positions)
		v.Keys[i].Position = item.Position
	}
}
