package kustomize

import (
	"bytes"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// generators maps a kind to the kustomization field that generates objects of that kind.
var generators = map[string]string{"ConfigMap": "configMapGenerator", "Secret": "secretGenerator"}

// overrides reports whether the entry of a generator changes an object instead of creating one.
func overrides(entry *yamltree.Value) bool {
	behavior := yamltree.StringOf(entry.Get("behavior"))
	return behavior == "merge" || behavior == "replace"
}

// generatedData returns a variant of a built object that holds the positions from which generators read its data. It
// returns false if no generator contributes data. The variant has positions but no values, so a patch or a replacement
// that sets a value takes precedence. pos is the position of the object.
func (b *build) generatedData(from *origin, pos yamltree.Position) (variant, bool) {
	positions := map[string]yamltree.Position{}
	for _, l := range from.changedBy {
		for _, entry := range yamltree.ListField(l.value, generators[from.kind]) {
			name := yamltree.StringOf(entry.Get("name"))
			if entry == from.v || overrides(entry) && slices.Contains(from.names, name) {
				b.locateKeys(positions, l, entry)
			}
		}
	}
	if len(positions) == 0 {
		return variant{}, false
	}
	data := &yamltree.Value{Type: yamltree.Object, Position: pos}
	for name, keyPos := range positions {
		data.Keys = append(data.Keys, yamltree.Key{Name: name, Position: keyPos})
		data.Items = append(data.Items, &yamltree.Value{Position: keyPos})
	}
	whole := &yamltree.Value{Type: yamltree.Object, Position: pos}
	whole.Set("data", data)
	whole.Set("binaryData", data)
	return variant{v: whole}, true
}

// locateKeys records where one generator reads each of its keys. A position that stands for a whole file has no column.
func (b *build) locateKeys(positions map[string]yamltree.Position, l *layer, entry *yamltree.Value) {
	own := variant{file: b.index(l.file)}
	for _, env := range append([]*yamltree.Value{entry.Get("env")}, yamltree.ListField(entry, "envs")...) {
		text, file := b.dataFile(l, yamltree.StringOf(env))
		number := 0
		for line := range bytes.Lines(text) {
			number++
			if name, _, _ := bytes.Cut(bytes.TrimSpace(line), []byte("=")); len(name) > 0 && name[0] != '#' {
				positions[string(name)] = file.at(yamltree.Position{Line: number, Column: 1})
			}
		}
	}
	for _, literal := range yamltree.ListField(entry, "literals") {
		name, _, _ := strings.Cut(literal.Text, "=")
		positions[name] = own.at(literal.Position)
	}
	for _, item := range yamltree.ListField(entry, "files") {
		name, from, hasKey := strings.Cut(item.Text, "=")
		if !hasKey {
			name, from = path.Base(item.Text), item.Text
		}
		positions[name] = own.at(item.Position)
		if text, file := b.dataFile(l, from); len(text) > 0 {
			positions[name] = file.at(yamltree.Position{Line: 1})
		}
	}
}

// dataBytes returns the size of the files that one generator reads. Many generators may read the same file.
func (b *build) dataBytes(l *layer, entry *yamltree.Value) (size int) {
	for _, env := range append([]*yamltree.Value{entry.Get("env")}, yamltree.ListField(entry, "envs")...) {
		text, _ := b.dataFile(l, yamltree.StringOf(env))
		size += len(text)
	}
	for _, item := range yamltree.ListField(entry, "files") {
		afterKey := strings.Index(item.Text, "=") + 1
		text, _ := b.dataFile(l, item.Text[afterKey:])
		size += len(text)
	}
	return size
}

// dataFile returns the text of a file that a layer refers to, or nil if there is no such file. The returned variant
// converts positions in that file.
func (b *build) dataFile(l *layer, name string) ([]byte, variant) {
	s := b.inputs[path.Join(l.dir, name)]
	if s == nil {
		return nil, variant{}
	}
	return s.text, variant{file: b.index(s.name)}
}
