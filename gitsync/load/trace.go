package load

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
)

// trace assigns each value of a built object the position where a person would edit it. That is the last patch that
// sets the final value; failing that, the kustomization field that sets it; failing that, the object's manifest.
type trace struct {
	from  *origin
	build *build
}

// version is a value as one file declares it, in the original manifest or in a patch.
type version struct {
	v      *value
	key    position // the position of the value's key
	file   int
	offset position // where the text begins in the file, for an inline patch
}

// at converts a position in this version to the packed form that built objects use; see build.place.
func (v version) at(p position) position {
	return position{line: v.file<<fileShift | (p.line + v.offset.line), col: p.col + v.offset.col}
}

// operation is one operation of a JSON patch: the value that it sets, and the rest of its path below the current value.
type operation struct {
	path []string
	version
}

// trace sets the positions in a built object, given its origin.
func (o *origins) trace(v *value, from *origin) {
	b := o.build
	if from == nil {
		setPlaces(v, position{line: b.index(b.root.file)<<fileShift | 1, col: 1})
		return
	}
	t := trace{from: from, build: b}
	manifest := version{v: from.v, file: from.file}
	var versions []version
	var operations []operation
	for _, p := range o.patchesOf(from) {
		patched := version{v: p.v, file: p.file, offset: p.offset}
		if p.v.form == formObject {
			versions = append(versions, patched)
		}
		if p.v.form == formList {
			operations = append(operations, operationsOf(patched)...)
		}
	}
	if from.generated {
		manifest.v = &value{form: formObject, position: from.v.position}
	}
	versions = append(versions, manifest)
	if data, ok := b.generatedData(from, manifest.at(manifest.v.position)); ok {
		versions = append(versions, data)
	}
	t.mark(v, "", versions, operations, manifest.at(manifest.v.position))
	v.position = manifest.at(manifest.v.position)
}

// operationsOf returns the operations of a JSON patch, the last one first.
func operationsOf(patch version) (all []operation) {
	for _, o := range slices.Backward(patch.v.items) {
		set := o.get("value")
		if set == nil {
			continue
		}
		steps := strings.Split(strings.TrimPrefix(textOf(o.get("path")), "/"), "/")
		for i, step := range steps {
			steps[i] = strings.NewReplacer("~1", "/", "~0", "~").Replace(step)
		}
		said := version{
			v:      set,
			key:    set.position,
			file:   patch.file,
			offset: patch.offset,
		}
		all = append(all, operation{path: steps, version: said})
	}
	return all
}

// setPlaces gives a value and everything in it the same place.
func setPlaces(v *value, at position) {
	v.position = at
	for i, item := range v.items {
		if v.form == formObject {
			v.keys[i].position = at
		}
		setPlaces(item, at)
	}
}

// mark sets the positions of v and of everything in it, and returns the position of v's key. name is that key; a list
// item inherits the name of its list. versions holds v as declared in each patch, last patch first, and then in the
// manifest. around is the position of v's parent.
func (t *trace) mark(
	v *value, name string, versions []version, operations []operation, around position,
) (keyAt position) {
	v.position, keyAt = t.choose(v, name, versions, around)
	for i, item := range v.items {
		key, below := strconv.Itoa(i), name
		if v.form == formObject {
			key = v.keys[i].name
			below = key
		}
		inner, left := descend(v, i, key, versions, operations)
		itemKeyAt := t.mark(item, below, inner, left, v.position)
		if v.form == formObject {
			v.keys[i].position = itemKeyAt
		}
	}
	return keyAt
}

// descend narrows versions and operations to those that apply to item i of v.
func descend(
	v *value, i int, key string, versions []version, operations []operation,
) (inner []version, left []operation) {
	item := v.items[i]
	for _, o := range operations {
		switch {
		case o.path[0] != key && (o.path[0] != "-" || v.form != formList):
		case len(o.path) > 1:
			left = append(left, operation{path: o.path[1:], version: o.version})
		case v.form == formObject || counterpart(item, []*value{o.v}, 0) != nil:
			inner = append(inner, o.version)
		}
	}
	for _, around := range versions {
		if found, at := around.v.beside(v, i); found != nil {
			inner = append(inner, version{
				v:      found,
				key:    at,
				file:   around.file,
				offset: around.offset,
			})
		}
	}
	return inner, left
}

// choose returns the places of a value and of its key.
func (t *trace) choose(v *value, name string, versions []version, around position) (at, key position) {
	if v.form != formObject && v.form != formList {
		for _, said := range versions {
			if said.v.form == v.form && said.v.text == v.text {
				return said.at(said.v.position), said.at(said.key)
			}
		}
	}
	if at, ok := t.byField(v, name); ok {
		return at, at
	}
	if len(versions) == 0 {
		return around, around
	}
	first := versions[len(versions)-1]
	return first.at(first.v.position), first.at(first.key)
}

// beside returns the child of v that corresponds to other.items[index], and the position of its key.
func (v *value) beside(other *value, index int) (*value, position) {
	if v.form != other.form {
		return nil, position{}
	}
	if v.form == formObject {
		k, item := v.find(other.keys[index].name)
		return item, k.position
	}
	item := counterpart(other.items[index], v.items, index)
	if item == nil {
		return nil, position{}
	}
	return item, item.position
}

// mergeKeys are the fields by which kustomize matches list items when it merges two lists.
var mergeKeys = []string{"name", "containerPort", "mountPath", "devicePath", "port", "ip", "key", "topologyKey", "uid"}

// counterpart returns the element of others that corresponds to item, or nil if there is none. index is the position of
// item in its own list.
func counterpart(item *value, others []*value, index int) *value {
	if item.form == formObject {
		for _, key := range mergeKeys {
			id := item.get(key)
			if id == nil {
				continue
			}
			for _, other := range others {
				if has := other.get(key); has != nil && has.text == id.text {
					return other
				}
			}
			return nil
		}
	}
	for _, other := range others {
		if item.form == other.form && item.text != "" && item.text == other.text {
			return other
		}
	}
	if index < len(others) && others[index].form == item.form {
		return others[index]
	}
	return nil
}

// byField returns the position of the kustomization field that sets v, whose key is name. If several kustomizations set
// it, the last one wins.
func (t *trace) byField(v *value, name string) (position, bool) {
	if v.form == formObject || v.form == formList {
		return position{}, false
	}
	for _, l := range slices.Backward(t.from.changedBy) {
		if at, ok := l.setting(t.from, v, name); ok {
			return position{line: t.build.index(l.file)<<fileShift | at.line, col: at.col}, true
		}
	}
	return position{}, false
}

// setting returns the position of the field in this kustomization that sets v, whose key is name, in an object.
func (l *layer) setting(from *origin, v *value, name string) (position, bool) {
	switch name {
	case "namespace":
		if v.text != l.Namespace {
			return position{}, false
		}
		return l.place("namespace"), true
	case "image":
		for i, image := range l.Images {
			if repository := repositoryOf(v.text); repository == image.NewName || repository == image.Name {
				return l.place("images[" + strconv.Itoa(i) + "]." + changes(image)), true
			}
		}
	case "replicas":
		for i, replicas := range l.Replicas {
			if v.text == strconv.FormatInt(replicas.Count, 10) && slices.Contains(from.names, replicas.Name) {
				return l.place("replicas[" + strconv.Itoa(i) + "].count"), true
			}
		}
	}
	for i, labels := range l.Labels {
		if text, ok := labels.Pairs[name]; ok && text == v.text {
			return l.place("labels[" + strconv.Itoa(i) + "].pairs[" + name + "]"), true
		}
	}
	if text, ok := l.CommonLabels[name]; ok && text == v.text {
		return l.place("commonLabels[" + name + "]"), true
	}
	if text, ok := l.CommonAnnotations[name]; ok && text == v.text {
		return l.place("commonAnnotations[" + name + "]"), true
	}
	return l.replacement(name)
}

// repositoryOf returns an image without its tag and digest. A colon before a slash begins the port of a registry.
func repositoryOf(image string) string {
	image, _, _ = strings.Cut(image, "@")
	if colon := strings.LastIndexByte(image, ':'); colon > strings.LastIndexByte(image, '/') {
		return image[:colon]
	}
	return image
}

// changes returns the field of an images entry that problems point at: newTag, digest or newName.
func changes(image kustomize.Image) string {
	switch {
	case image.NewTag != "":
		return "newTag"
	case image.Digest != "":
		return "digest"
	}
	return "newName"
}

// replacement returns the place of the replacement that sets a field with this name.
func (l *layer) replacement(name string) (position, bool) {
	for i, r := range l.Replacements {
		for j, target := range r.Targets {
			for k, field := range target.FieldPaths {
				if field == name || strings.HasSuffix(field, "."+name) {
					at := "replacements[" + strconv.Itoa(i) + "].targets[" + strconv.Itoa(j) + "]"
					return l.place(at + ".fieldPaths[" + strconv.Itoa(k) + "]"), true
				}
			}
		}
	}
	return position{}, false
}
