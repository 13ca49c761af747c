package kustomize

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"bytes"
	"cmp"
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
	variant
	field    string // its entry in the kustomization
	optional bool   // it has a target, which need not match anything
	copies   int    // the number of copy operations
	selected func(kind string, names ...string) bool
}

func (p patch) selects(from *origin) bool { return p.selected(from.kind, from.names...) }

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
			if p.selects(from) {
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
		all = append(all, o.parsePatch(l, "patchesStrategicMerge", i, string(text), nil)...)
	}
	for i, p := range l.Patches {
		all = append(all, o.parsePatch(l, "patches", i, p.Patch+p.Path, p.Target)...)
	}
	for i, p := range l.PatchesJson6902 {
		all = append(all, o.parsePatch(l, "patchesJson6902", i, p.Patch+p.Path, p.Target)...)
	}
	o.patched[l] = all
	return all
}

// parsePatch returns the documents of one patch. text is the patch itself, or the path of its file.
func (o *origins) parsePatch(l *layer, field string, i int, text string, target *library.Target) (all []patch) {
	b := o.build
	entry := variant{v: l.value.Get(field).Items[i], file: b.index(l.file)}
	in := variant{file: entry.file}
	var documents []*yamltree.Value
	if name := path.Join(l.dir, text); b.inputs[name] != nil {
		in.file, documents = b.index(name), b.documents(name)
	} else {
		in.offset, documents = offsetOf(l, entry.v, cmp.Or(entry.v.Get("patch"), entry.v)), parseText(text)
	}
	isPatch := func(v *yamltree.Value) bool { return v.Type == yamltree.Object || v.Type == yamltree.List }
	if !slices.ContainsFunc(documents, isPatch) {
		b.addProblemAt(entry, "is neither a strategic merge patch nor a JSON patch")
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
			variant:  in.with(v),
			field:    fmt.Sprintf("%s[%d]", field, i),
			optional: target != nil,
			copies:   copiesIn(v),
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
