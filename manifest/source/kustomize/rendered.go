package kustomize

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"sort"
	"sync"

	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// rendered is the output of another unit, such as a chart, as a file of resources. It is never modified.
//
// That unit has positions of its own. So the values and keys of the file are numbered, and the number is their line.
type rendered struct {
	text      []byte
	positions []yamltree.Position // the unit's position for each number, from 1
	documents []renderedDocument
	output    source.Output
}

type renderedDocument struct {
	source.Document // without Value and File
	renderer        source.Renderer
	first           int // the number of its first value
}

// render renders a unit that has been read.
func render(ctx context.Context, unit source.Unit) (*rendered, error) {
	r := &rendered{}
	var p yamltree.Problems
	out, err := unit.Render(ctx, &p, func(doc source.Document) {
		v, renderer := doc.Value, doc.File.Renderer
		if renderer == nil {
			renderer = unit
		}
		doc.Value, doc.File = nil, nil
		r.documents = append(r.documents, renderedDocument{doc, renderer, len(r.positions) + 1})
		r.text = append(v.AppendYAML(append(r.text, "---\n"...), isPlainText), '\n')
		v.VisitPositions(func(pos *yamltree.Position) { r.positions = append(r.positions, *pos) })
	})
	for _, problem := range p.Finish() {
		out.Problems = append(out.Problems, unit.Locate(yamltree.PositionOf(problem)).Move(problem))
	}
	r.output = out
	return r, err
}

// parse returns the documents, with numbers for lines.
func (r *rendered) parse(p *yamltree.Problems) []*yamltree.Value {
	documents := yamltree.ParseYAML(r.text, p)
	number := 0
	for _, v := range documents {
		v.VisitPositions(func(pos *yamltree.Position) {
			number++
			*pos = yamltree.Position{Line: number, Column: 1}
		})
	}
	return documents
}

// documentAt returns the document that has the value at a position.
func (r *rendered) documentAt(pos yamltree.Position) *renderedDocument {
	next := sort.Search(len(r.documents), func(i int) bool { return r.documents[i].first > pos.Line })
	return &r.documents[next-1]
}

// Template implements source.Templater.
func (b *build) Template(pos yamltree.Position) string {
	r := b.rendered[pos.Line>>fileShift]
	if r == nil {
		return ""
	}
	pos.Line &= 1<<fileShift - 1
	if templater, ok := r.documentAt(pos).renderer.(source.Templater); ok {
		return templater.Template(r.positions[pos.Line-1])
	}
	return ""
}

// Names and quantities get no quotes. Kustomize would keep them when a patch replaces the value with a number.
var (
	plainText = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^([A-Za-z][\w.-]{0,62}|\d+(%|[smh]|[KMGT]i?))$`)
	})
	keyword = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|true|false|null)$`)
)

func isPlainText(text string) bool {
	return plainText().MatchString(text) && !keyword.MatchString(text)
}

// renderInputs renders the units that a build uses. It returns their combined output.
func (r *repository) renderInputs(ctx context.Context, b *build) (all source.Output, err error) {
	all.Inputs = map[string]int{}
	for i, use := range b.files {
		unit, input := r.virtual[use.file.Path].unit, b.inputs[use.file.Path]
		if unit == nil || input == nil {
			continue
		}
		if input.rendered, err = render(ctx, unit); err != nil {
			return all, err
		}
		b.rendered[i], b.texts[input.name] = input.rendered, input.rendered.text
		for _, doc := range input.rendered.documents {
			b.addPlaceholders(doc.Placeholders)
		}
		out := input.rendered.output
		b.problems, b.encrypted = append(b.problems, out.Problems...), append(b.encrypted, out.Encrypted...)
		maps.Copy(all.Inputs, out.Inputs)
		all.Notes = append(all.Notes, out.Notes...)
		all.Releases = append(all.Releases, out.Releases...)
		all.Hidden += out.Hidden
		all.Checksum += out.Checksum
		all.Lookups = append(all.Lookups, out.Lookups...)
		all.NeedsPlaintext = all.NeedsPlaintext || out.NeedsPlaintext
		if all.NeedsKey == nil {
			all.NeedsKey = out.NeedsKey
		}
	}
	return all, nil
}

func (b *build) addPlaceholders(more encrypted.Placeholders) {
	if b.placeholders == nil && len(more) > 0 {
		b.placeholders = encrypted.Placeholders{}
	}
	maps.Copy(b.placeholders, more)
}

// document returns what a built object inherits from its origin, which may be nil.
func (o *origins) document(from *origin) source.Document {
	var doc source.Document
	if from != nil && o.build.rendered[from.file] != nil {
		doc = o.build.rendered[from.file].documentAt(from.v.Position).Document
	}
	own := slices.DeleteFunc(o.files(from), func(name string) bool { return slices.Contains(doc.MadeOf, name) })
	doc.MadeOf, doc.Placeholders = slices.Concat(own, doc.MadeOf), o.build.placeholders
	return doc
}
