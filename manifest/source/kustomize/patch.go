package kustomize

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"bytes"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// patch is a change that a layer makes to objects.
type patch struct {
	v        *yamltree.Value
	field    string // its entry in the kustomization
	optional bool   // it has a target, which need not match anything
	file     int
	size     int               // the size of the patch's text
	copies   int               // the number of copy operations
	offset   yamltree.Position // where the text begins in the file, for an inline patch
	selected func(kind string, names ...string) bool
}

// mayRename reports whether a patch may change the name of an object.
func (p patch) mayRename() bool {
	return p.v.Type == yamltree.Object || slices.ContainsFunc(p.v.Items, func(operation *yamltree.Value) bool {
		return strings.HasPrefix("/metadata/name", yamltree.StringOf(operation.Get("path")))
	})
}

// patchesOf returns the patches that may have changed an object, the last one first.
func (o *origins) patchesOf(from *origin) (all []patch) {
	for _, l := range slices.Backward(from.changedBy) {
		for _, p := range slices.Backward(o.patches(l)) {
			if p.selected(from.kind, from.names...) {
				all = append(all, p)
			}
		}
	}
	return all
}

// patches returns the patches of a layer in the order in which kustomize applies them.
func (o *origins) patches(l *layer) []patch {
	if known, ok := o.patched[l]; ok {
		return known
	}
	var all []patch
	for i, text := range l.PatchesStrategicMerge {
		all = append(all, o.parsePatch(l, "patchesStrategicMerge", i, "", string(text), nil)...)
	}
	for i := range l.Patches {
		p := &l.Patches[i]
		all = append(all, o.parsePatch(l, "patches", i, "patch", p.Patch+p.Path, p.Target)...)
	}
	for i := range l.PatchesJson6902 {
		p := &l.PatchesJson6902[i]
		all = append(all, o.parsePatch(l, "patchesJson6902", i, "patch", p.Patch+p.Path, p.Target)...)
	}
	o.patched[l] = all
	return all
}

// parsePatch returns the documents of one patch. text is the patch itself, or the path of its file.
func (o *origins) parsePatch(l *layer, field string, i int, inner, text string, target *library.Target) (all []patch) {
	b := o.build
	entry := l.value.Get(field).Items[i]
	file := b.index(l.file)
	var offset yamltree.Position
	var documents []*yamltree.Value
	if name := path.Join(l.dir, text); b.inputs[name] != nil {
		file = b.index(name)
		documents = b.documents(name)
	} else {
		var p yamltree.Problems
		documents = yamltree.ParseYAML([]byte(text), &p)
		inline := entry
		if inner != "" {
			inline = entry.Get(inner)
		}
		offset = offsetOf(l, entry, inline)
	}
	isPatch := func(v *yamltree.Value) bool { return v.Type == yamltree.Object || v.Type == yamltree.List }
	if !slices.ContainsFunc(documents, isPatch) {
		b.addProblemAt(variant{v: entry, file: b.index(l.file)}, "is neither a strategic merge patch nor a JSON patch")
	}
	for _, v := range documents {
		selected := func(kind string, names ...string) bool {
			return kind == yamltree.StringOf(v.Get("kind")) &&
				slices.Contains(names, yamltree.StringOf(v.Get("metadata").Get("name")))
		}
		if target != nil {
			selected = library.Selector(target)
		}
		all = append(all, patch{
			v:        v,
			field:    fmt.Sprintf("%s[%d]", field, i),
			optional: target != nil,
			file:     file,
			size:     v.Size,
			copies:   copiesIn(v),
			offset:   offset,
			selected: selected,
		})
	}
	return all
}

// offsetOf returns the offset of an inline patch's text within its kustomization file.
func offsetOf(l *layer, entry, text *yamltree.Value) yamltree.Position {
	if isForeign(text.Position) && strings.Contains(text.Text, "\n") { // its file is not at hand: assume the usual form
		return yamltree.Position{Line: text.Line, Column: entry.Column + 1}
	}
	if isForeign(text.Position) || !blockScalarHeader.Match(yamltree.LineOf(l.text, text.Line)) {
		return yamltree.Position{Line: text.Line - 1}
	}
	first := yamltree.LineOf(l.text, text.Line+1)
	return yamltree.Position{Line: text.Line, Column: len(first) - len(bytes.TrimLeft(first, " "))}
}

// blockScalarHeader matches the header of a YAML block scalar, whose text begins on the next line.
var blockScalarHeader = regexp.MustCompile(`[|>][-+0-9]*\s*(#.*)?$`)
