package compose

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/convert"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Origins is the source.Renderer of a project. The line of a position in a document is an index into it.
type Origins struct {
	root     string
	origins  []origin
	settings []source.Setting
}

// noOrigin is the position of a value that stands for the project as a whole.
var noOrigin yamltree.Position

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

// Key returns the key that the value at a position comes from, such as services.web.ports[0]. It returns "" for the
// project as a whole.
func (o *Origins) Key(pos yamltree.Position) string { return o.at(pos).key.String() }

// Settings returns the values that are written in the project's files, without their text.
func (o *Origins) Settings() []source.Setting { return o.settings }

func (o *Origins) addSettings(p *project.Project) {
	p.Leaves(func(key project.Key, place source.Place, variables []source.Place) {
		o.settings = append(o.settings, source.Setting{Key: key.String(), Place: place, Variables: variables})
	})
}

// Locate implements source.Renderer.
func (o *Origins) Locate(pos yamltree.Position) source.Place { return o.at(pos).place }

// Root implements source.Renderer.
func (o *Origins) Root() string { return o.root }

// IsEncrypted implements source.Renderer. A plain value is never located in a SOPS file.
func (o *Origins) IsEncrypted(string) bool { return false }

// position records an origin.
func (o *Origins) position(key project.Key, place source.Place) yamltree.Position {
	o.origins = append(o.origins, origin{key, place})
	return yamltree.Position{Line: len(o.origins), Column: place.Column}
}

// add records the origins of an object, and returns it as a document. Its File has the value.
func (o *Origins) add(p *project.Project, generated *convert.Object) (source.Document, error) {
	text, err := json.Marshal(generated.Value)
	if err != nil {
		return source.Document{}, fmt.Errorf("encode an object of %s: %w", o.root, err)
	}
	positions := map[string]yamltree.Position{}
	for _, field := range slices.Sorted(maps.Keys(generated.Origins)) {
		key := generated.Origins[field]
		positions[steps(field)] = o.position(key, p.Place(key))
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
	document := source.Document{File: &source.File{Text: text, Parse: parse, Renderer: o}}
	document.BuildProblems, document.MayBePulled = generated.BuildProblems, generated.MayBePulled
	if _, isSecret := generated.Value.(*corev1.Secret); isSecret {
		document.PlainValue = new(o.plainValue(p, parse(text, new(yamltree.Problems))))
	}
	return document, nil
}

// plainValue returns the position of the first value of a Secret that comes from a file without encryption, or zero. It
// leads to that file. The values that a SOPS file leaves readable do not count: the user has chosen them.
func (o *Origins) plainValue(p *project.Project, documents []*yamltree.Value) yamltree.Position {
	for _, secret := range documents {
		for _, v := range slices.Concat(yamltree.ListField(secret, "data"), yamltree.ListField(secret, "stringData")) {
			key := o.at(v.Position).key
			if place, ok := p.PlainSource(key); ok && v.Text != "" && !encrypted.HasPlaceholder(v.Text) {
				return o.position(key, place)
			}
		}
	}
	return yamltree.Position{}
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
