package kustomize

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// tracer assigns each value of a built object the position where a user would edit it. In order of preference, the
// position is in the last patch that sets the final value, in the kustomization field that sets the value, or in the
// object's manifest.
type tracer struct {
	from  *origin
	build *build
}

// variant is a value as one file declares it, in the original manifest or in a patch.
type variant struct {
	v      *yamltree.Value
	key    yamltree.Position // the position of the value's key
	file   int
	offset yamltree.Position // where the text begins in the file, for an inline patch
}

// with returns another value of the same text.
func (v variant) with(other *yamltree.Value) variant {
	return variant{v: other, file: v.file, offset: v.offset}
}

// at converts a position in this variant to the packed form that built objects use; see build.Locate.
func (v variant) at(p yamltree.Position) yamltree.Position {
	return yamltree.Position{Line: v.file<<fileShift | (p.Line + v.offset.Line), Column: p.Column + v.offset.Column}
}

// operation is one operation of a JSON patch: the value that it sets, and the rest of its path below the current value.
type operation struct {
	path []string
	variant
}

// trace sets the positions in a built object, given its origin.
func (o *origins) trace(v *yamltree.Value, from *origin) {
	b := o.build
	if from == nil {
		v.MoveTo(yamltree.Position{Line: b.index(b.root.file)<<fileShift | 1, Column: 1})
		return
	}
	t := tracer{from: from, build: b}
	manifest := from.variant
	var variants []variant
	var operations []operation
	for _, p := range o.patchesOf(from) {
		if p.v.Type == yamltree.Object {
			variants = append(variants, p.variant)
		}
		if p.v.Type == yamltree.List {
			operations = append(operations, operationsOf(p.variant)...)
		}
	}
	if from.generated {
		manifest.v = &yamltree.Value{Type: yamltree.Object, Position: from.v.Position}
	}
	variants = append(variants, manifest)
	if data, ok := b.generatedData(from, manifest.at(manifest.v.Position)); ok {
		variants = append(variants, data)
	}
	t.assignPositions(v, "", variants, operations, manifest.at(manifest.v.Position))
	v.Position = manifest.at(manifest.v.Position)
}

// operationsOf returns the operations of a JSON patch, the last one first.
func operationsOf(patch variant) (all []operation) {
	for _, o := range slices.Backward(patch.v.Items) {
		set := o.Get("value")
		if set == nil {
			continue
		}
		steps := strings.Split(strings.TrimPrefix(yamltree.StringOf(o.Get("path")), "/"), "/")
		for i, step := range steps {
			steps[i] = strings.NewReplacer("~1", "/", "~0", "~").Replace(step)
		}
		declared := patch.with(set)
		declared.key = set.Position
		all = append(all, operation{path: steps, variant: declared})
	}
	return all
}

// assignPositions sets the positions of v and of everything in it, and returns the position of v's key. name is that
// key; a list item inherits the name of its list. variants holds v as declared in each patch, last patch first, and
// then in the manifest. parentPos is the position of v's parent.
func (t *tracer) assignPositions(
	v *yamltree.Value, name string, variants []variant, operations []operation, parentPos yamltree.Position,
) (keyPos yamltree.Position) {
	v.Position, keyPos = t.positionsOf(v, name, variants, parentPos)
	for i, item := range v.Items {
		key, itemName := v.Step(i), name
		if v.Type == yamltree.Object {
			itemName = key
		}
		inner, remaining := descend(v, i, key, variants, operations)
		itemKeyPos := t.assignPositions(item, itemName, inner, remaining, v.Position)
		if v.Type == yamltree.Object {
			v.Keys[i].Position = itemKeyPos
		}
	}
	return keyPos
}

// descend narrows variants and operations to those that apply to item i of v.
func descend(
	v *yamltree.Value, i int, key string, variants []variant, operations []operation,
) (inner []variant, remaining []operation) {
	item := v.Items[i]
	for _, o := range operations {
		switch {
		case o.path[0] != key && (o.path[0] != "-" || v.Type != yamltree.List):
		case len(o.path) > 1:
			remaining = append(remaining, operation{path: o.path[1:], variant: o.variant})
		case v.Type == yamltree.Object || counterpart(item, []*yamltree.Value{o.v}, 0) != nil:
			inner = append(inner, o.variant)
		}
	}
	for _, parent := range variants {
		if found, keyPos := matchingChild(parent.v, v, i); found != nil {
			parent.v, parent.key = found, keyPos
			inner = append(inner, parent)
		}
	}
	return inner, remaining
}

// positionsOf returns the positions of a value and of its key.
func (t *tracer) positionsOf(
	v *yamltree.Value, name string, variants []variant, parentPos yamltree.Position,
) (pos, key yamltree.Position) {
	if v.Type != yamltree.Object && v.Type != yamltree.List {
		for _, declared := range variants {
			if declared.v.Type == v.Type && declared.v.Text == v.Text {
				return declared.at(declared.v.Position), declared.at(declared.key)
			}
		}
	}
	if pos, ok := t.locateSetter(v, name); ok {
		return pos, pos
	}
	if len(variants) == 0 {
		return parentPos, parentPos
	}
	first := variants[len(variants)-1]
	return first.at(first.v.Position), first.at(first.key)
}

// matchingChild returns the child of v that corresponds to other.Items[index], and the position of its key.
func matchingChild(v, other *yamltree.Value, index int) (*yamltree.Value, yamltree.Position) {
	if v.Type != other.Type {
		return nil, yamltree.Position{}
	}
	if v.Type == yamltree.Object {
		k, item := v.Find(other.Keys[index].Name)
		return item, k.Position
	}
	item := counterpart(other.Items[index], v.Items, index)
	if item == nil {
		return nil, yamltree.Position{}
	}
	return item, item.Position
}

// mergeKeys are the fields by which kustomize matches list items when it merges two lists.
var mergeKeys = []string{"name", "containerPort", "mountPath", "devicePath", "port", "ip", "key", "topologyKey", "uid"}

// counterpart returns the element of others that corresponds to item, or nil if there is none. index is the position of
// item in its own list.
func counterpart(item *yamltree.Value, others []*yamltree.Value, index int) *yamltree.Value {
	if item.Type == yamltree.Object {
		for _, key := range mergeKeys {
			id := item.Get(key)
			if id == nil {
				continue
			}
			for _, other := range others {
				if otherID := other.Get(key); otherID != nil && otherID.Text == id.Text {
					return other
				}
			}
			return nil
		}
	}
	for _, other := range others {
		if item.Type == other.Type && item.Text != "" && item.Text == other.Text {
			return other
		}
	}
	if index < len(others) && others[index].Type == item.Type {
		return others[index]
	}
	return nil
}

// locateSetter returns the position of the kustomization field that sets v, whose key is name. If several
// kustomizations set it, the last one wins.
func (t *tracer) locateSetter(v *yamltree.Value, name string) (yamltree.Position, bool) {
	if v.Type == yamltree.Object || v.Type == yamltree.List {
		return yamltree.Position{}, false
	}
	for _, l := range slices.Backward(t.from.changedBy) {
		if pos, ok := l.locateSetter(t.from, v, name); ok {
			return yamltree.Position{Line: t.build.index(l.file)<<fileShift | pos.Line, Column: pos.Column}, true
		}
	}
	return yamltree.Position{}, false
}

// locateSetter returns the position of the field in this kustomization that sets v. v is a value in the object built
// from the given origin, and name is its key.
func (l *layer) locateSetter(from *origin, v *yamltree.Value, name string) (yamltree.Position, bool) {
	switch name {
	case "namespace":
		if v.Text != l.Namespace {
			return yamltree.Position{}, false
		}
		return l.positionOf("namespace"), true
	case "image":
		for i, image := range l.Images {
			if repository := object.ImageName(v.Text); repository == image.NewName || repository == image.Name {
				return l.positionOf("images[" + strconv.Itoa(i) + "]." + changedImageField(image)), true
			}
		}
	case "replicas":
		for i, replicas := range l.Replicas {
			if v.Text == strconv.FormatInt(replicas.Count, 10) && slices.Contains(from.names, replicas.Name) {
				return l.positionOf("replicas[" + strconv.Itoa(i) + "].count"), true
			}
		}
	}
	for i, labels := range l.Labels {
		if text, ok := labels.Pairs[name]; ok && text == v.Text {
			return l.positionOf("labels[" + strconv.Itoa(i) + "].pairs[" + name + "]"), true
		}
	}
	if text, ok := l.CommonLabels[name]; ok && text == v.Text {
		return l.positionOf("commonLabels[" + name + "]"), true
	}
	if text, ok := l.CommonAnnotations[name]; ok && text == v.Text {
		return l.positionOf("commonAnnotations[" + name + "]"), true
	}
	return l.locateReplacement(name)
}

// changedImageField returns the field of an images entry that problems point at: newTag, digest or newName.
func changedImageField(image library.Image) string {
	switch {
	case image.NewTag != "":
		return "newTag"
	case image.Digest != "":
		return "digest"
	}
	return "newName"
}

// locateReplacement returns the position of the replacement that sets a field with this name.
func (l *layer) locateReplacement(name string) (yamltree.Position, bool) {
	for i, r := range l.Replacements {
		for j, target := range r.Targets {
			for k, field := range target.FieldPaths {
				if field == name || strings.HasSuffix(field, "."+name) {
					return l.positionOf(fmt.Sprintf("replacements[%d].targets[%d].fieldPaths[%d]", i, j, k)), true
				}
			}
		}
	}
	return yamltree.Position{}, false
}
