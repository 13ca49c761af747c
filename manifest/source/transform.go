package source

import (
	"cmp"
	"context"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Transform returns a unit that changes each document of another unit. key identifies the change, for the cache.
//
// change must return a modified copy of the document, and keep its positions. If the copy has no Value, the document is
// dropped. change is called again whenever a position is looked up, so it must not keep much in memory.
func Transform(unit Unit, key string, change func(Document) (Document, []object.Problem)) Unit {
	return transformed{unit, key, change}
}

type transformed struct {
	Unit
	key    string
	change func(Document) (Document, []object.Problem)
}

// Template implements Templater.
func (t transformed) Template(pos yamltree.Position) string {
	if templater, ok := t.Unit.(Templater); ok {
		return templater.Template(pos)
	}
	return ""
}

func (t transformed) CacheKey() string {
	if inner := t.Unit.CacheKey(); inner != "" {
		return inner + " " + t.key
	}
	return ""
}

func (t transformed) Render(ctx context.Context, p *yamltree.Problems, emit func(Document)) (Output, error) {
	var problems []object.Problem
	out, err := t.Unit.Render(ctx, p, func(doc Document) {
		if ctx.Err() != nil {
			return
		}
		changed, found := t.change(doc)
		problems = append(problems, found...)
		if changed.Value != nil && len(found) == 0 {
			changed.File = transformedFile(doc, t.change)
			emit(changed)
		}
	})
	out.Problems = append(out.Problems, problems...)
	return out, cmp.Or(context.Cause(ctx), err)
}

// transformedFile returns a File that yields one document of doc.File, after the change.
func transformedFile(doc Document, change func(Document) (Document, []object.Problem)) *File {
	pos := doc.Value.Position
	doc.Value = nil
	parse := func([]byte, *yamltree.Problems) []*yamltree.Value {
		for _, v := range doc.File.Documents() {
			if original := doc; v.Position == pos {
				original.Value = v
				changed, _ := change(original)
				return []*yamltree.Value{changed.Value}
			}
		}
		return nil
	}
	return &File{Parse: parse, Renderer: doc.File.Renderer, SOPS: doc.File.SOPS}
}
