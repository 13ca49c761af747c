package load

import (
	"bytes"
	"path"
	"slices"
	"strings"
)

// generators maps a kind to the kustomization field that generates objects of that kind.
var generators = map[string]string{"ConfigMap": "configMapGenerator", "Secret": "secretGenerator"}

// generatedData returns a version of a built object that holds the positions from which generators read its data. It
// returns false if no generator contributes data. The version has positions but no values, so a patch or a replacement
// that sets a value takes precedence. at is the position of the object.
func (b *build) generatedData(from *origin, at position) (version, bool) {
	places := map[string]position{}
	for _, l := range from.changedBy {
		for _, entry := range listed(l.value, generators[from.kind]) {
			behavior := textOf(entry.get("behavior"))
			overrides := behavior == "merge" || behavior == "replace"
			if entry == from.v || overrides && slices.Contains(from.names, textOf(entry.get("name"))) {
				b.placeKeys(places, l, entry)
			}
		}
	}
	if len(places) == 0 {
		return version{}, false
	}
	data := &value{form: formObject, position: at}
	for name, place := range places {
		data.keys = append(data.keys, key{name: name, position: place})
		data.items = append(data.items, &value{position: place})
	}
	whole := &value{form: formObject, position: at}
	whole.set("data", data)
	whole.set("binaryData", data)
	return version{v: whole}, true
}

// placeKeys records where one generator reads each of its keys. A position that stands for a whole file has no column.
func (b *build) placeKeys(places map[string]position, l *layer, entry *value) {
	own := version{file: b.index(l.file)}
	for _, env := range append([]*value{entry.get("env")}, listed(entry, "envs")...) {
		text, file := b.dataFile(l, textOf(env))
		number := 0
		for line := range bytes.Lines(text) {
			number++
			if name, _, _ := bytes.Cut(bytes.TrimSpace(line), []byte("=")); len(name) > 0 && name[0] != '#' {
				places[string(name)] = file.at(position{line: number, col: 1})
			}
		}
	}
	for _, literal := range listed(entry, "literals") {
		name, _, _ := strings.Cut(literal.text, "=")
		places[name] = own.at(literal.position)
	}
	for _, item := range listed(entry, "files") {
		name, source, named := strings.Cut(item.text, "=")
		if !named {
			name, source = path.Base(item.text), item.text
		}
		places[name] = own.at(item.position)
		if text, file := b.dataFile(l, source); len(text) > 0 {
			places[name] = file.at(position{line: 1})
		}
	}
}

// dataFile returns the text of a file that a layer refers to, or nil if there is no such file. The returned version
// converts positions in that file.
func (b *build) dataFile(l *layer, name string) ([]byte, version) {
	s := b.sources[path.Join(l.dir, name)]
	if s == nil {
		return nil, version{}
	}
	return s.text, version{file: b.index(s.name)}
}

// listed returns the items of a list field, or nil if the field is missing.
func listed(v *value, field string) []*value {
	if list := v.get(field); list != nil {
		return list.items
	}
	return nil
}
