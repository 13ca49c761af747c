// Package fielddiff compares and merges objects field by field, without showing secret values. Start at Diff and Merge.
package fielddiff

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Diff lists the fields in which two objects of one kind differ, ordered by path. It matches elements of lists by their
// keys, so an inserted container does not show up as a change to the containers that follow. Status and the store's own
// metadata are ignored. The values of Secrets are never shown, nor is what redact.Setting hides.
func Diff(before, after object.Object) []Change { return diffObjects(path{}, before, after) }

// DiffEncrypted is like Diff for objects with encrypted fields. It compares those by their ciphertexts, and shows
// neither their old nor their new values.
func DiffEncrypted(before, after object.Object, oldFields, newFields []object.EncryptedField) []Change {
	return DiffTrees(before, after, TreeOf(oldFields), TreeOf(newFields))
}

// DiffTrees is like DiffEncrypted, for fields that are in Trees.
func DiffTrees(before, after object.Object, oldFields, newFields *Tree) []Change {
	return diffObjects(path{before: oldFields, after: newFields}, before, after)
}

func diffObjects(root path, before, after object.Object) []Change {
	d := differ{}
	if current, custom := customContent(after); custom {
		old, _ := customContent(before)
		d.diffUntyped(root, old, current)
	} else {
		d.diffTyped(root, before, after)
	}
	meta := root.field("metadata")
	d.diff(meta.field("labels"), reflect.ValueOf(before.GetLabels()), reflect.ValueOf(after.GetLabels()), "")
	oldAnnotations, newAnnotations := reflect.ValueOf(before.GetAnnotations()), reflect.ValueOf(after.GetAnnotations())
	d.diff(meta.field("annotations"), oldAnnotations, newAnnotations, "")
	d.redactLastApplied()
	if BuiltImageOf(after) != "" {
		d.changes = slices.DeleteFunc(d.changes, followsInputs)
	}
	d.changes = slices.DeleteFunc(d.changes, func(c Change) bool {
		return c.Path == "metadata.annotations["+object.EncryptedAnnotation+"]"
	})
	slices.SortStableFunc(d.changes, func(a, b Change) int { return cmp.Compare(a.Path, b.Path) })
	return d.changes
}

// redactLastApplied hides the annotation in which kubectl leaves a copy of the whole object, including any secret
// values.
func (d *differ) redactLastApplied() {
	for i := range d.changes {
		if d.changes[i].Path == "metadata.annotations["+corev1.LastAppliedConfigAnnotation+"]" {
			d.changes[i].Redact()
		}
	}
}

// diffTyped compares two objects of a built-in kind, except for their metadata and status.
func (d *differ) diffTyped(root path, before, after object.Object) {
	secret := object.KindOf(after).Redact != nil
	a, b := reflect.ValueOf(before).Elem(), reflect.ValueOf(after).Elem()
	for _, m := range jsonFields(a.Type()) {
		switch a.Type().Field(m.index).Name {
		case "TypeMeta", "ObjectMeta", "Status":
		default:
			p := root.field(m.name)
			p.redacted = secret && m.name == "data"
			d.diff(p, a.Field(m.index), b.Field(m.index), m.mergeKey)
		}
	}
}

type differ struct{ changes []Change }

// diff compares two values of one type. An invalid reflect.Value stands for a missing value.
func (d *differ) diff(p path, a, b reflect.Value, key string) {
	either := firstValid(a, b)
	if !either.IsValid() || !p.differs(func() bool { return semanticEqual(a, b) }) {
		return
	}
	switch {
	case key != "" && d.diffLists(p, a, b, key):
	case isAtomic(either.Type()) && p.isEncrypted():
		d.addChange(p, a, b) // even a zero value must look like any other
	case isAtomic(either.Type()):
		d.addChange(p, dropAbsent(a), dropAbsent(b))
	case either.Kind() == reflect.Pointer:
		d.diffPointers(p, a, b)
	case either.Kind() == reflect.Map:
		d.diffMaps(p, a, b)
	default:
		d.diffStructs(p, a, b, either.Type())
	}
}

func firstValid(a, b reflect.Value) reflect.Value {
	if a.IsValid() {
		return a
	}
	return b
}

func (d *differ) diffPointers(p path, a, b reflect.Value) {
	before := len(d.changes)
	d.diff(p, elem(a), elem(b), "")
	if len(d.changes) == before && isAbsent(a) != isAbsent(b) { // one is nil and the other empty, like emptyDir: {}
		d.addChange(p, a, b)
	}
}

func (d *differ) addChange(p path, a, b reflect.Value) {
	change := Change{Path: p.text, Old: formatValue(p, a), New: formatValue(p, b), Encrypted: p.isEncrypted()}
	change.HideSetting(p.setting)
	d.changes = append(d.changes, change)
}

// dropAbsent returns v, or an invalid value if v is absent.
func dropAbsent(v reflect.Value) reflect.Value {
	if isAbsent(v) {
		return reflect.Value{}
	}
	return v
}

func elem(p reflect.Value) reflect.Value {
	if !p.IsValid() {
		return p
	}
	return p.Elem()
}

func (d *differ) diffStructs(p path, a, b reflect.Value, t reflect.Type) {
	for _, m := range jsonFields(t) {
		d.diff(p.field(m.name), fieldOf(a, m), fieldOf(b, m), m.mergeKey)
	}
}

// diffMaps compares two maps. Unlike with struct fields, an empty entry is not the same as a missing entry.
func (d *differ) diffMaps(p path, a, b reflect.Value) {
	names := map[string]bool{}
	for _, m := range []reflect.Value{a, b} {
		if m.IsValid() {
			for _, k := range m.MapKeys() {
				names[k.String()] = true
			}
		}
	}
	keyType := firstValid(a, b).Type().Key()
	for name := range names {
		key := reflect.ValueOf(name).Convert(keyType)
		before := mapEntry(a, key)
		after := mapEntry(b, key)
		equal := func() bool { return before.IsValid() == after.IsValid() && semanticEqual(before, after) }
		entry := p.entry(name)
		if p.text == "spec.args" || p.text == "data" && IsVariableName(name) {
			entry = entry.named(name)
		}
		if entry.differs(equal) {
			d.addChange(entry, before, after)
		}
	}
}

// diffLists compares two lists element by element. It reports false if the elements have no unique keys, or if a key
// is encrypted, because paths show the keys.
func (d *differ) diffLists(p path, a, b reflect.Value, key string) bool {
	before, oldOrder, okA := indexByMergeKey(a, key)
	after, order, okB := indexByMergeKey(b, key)
	if !okA || !okB || p.before.HasInItems(key) || p.after.HasInItems(key) {
		return false
	}
	count := len(d.changes)
	oldIndex, newIndex := indexesOf(oldOrder), indexesOf(order)
	for id, element := range before {
		d.diffElements(p.element(id, oldIndex[id], newIndex[id]), id, element, after[id])
	}
	for _, id := range order {
		if _, both := before[id]; !both {
			d.diffElements(p.element(id, "", newIndex[id]), id, reflect.Value{}, after[id])
		}
	}
	if len(d.changes) == count && !slices.Equal(oldOrder, order) { // that matters: init containers run in order
		d.changes = append(d.changes, Change{Path: p.text, Old: orderText(oldOrder), New: orderText(order)})
	}
	return true
}

// indexesOf returns the decimal index of each key.
func indexesOf(order []string) map[string]string {
	indexes := make(map[string]string, len(order))
	for i, id := range order {
		indexes[id] = strconv.Itoa(i)
	}
	return indexes
}

func (d *differ) diffElements(p path, id string, a, b reflect.Value) {
	if name, isName := strings.CutPrefix(id, "name="); isName {
		p.variable = name
	}
	d.diff(p, a, b, "")
}

// OrderPrefix begins the Old and New of a Change if only the order of a list has changed.
const OrderPrefix = "order "

func orderText(order []string) string { return OrderPrefix + strings.Join(order, " ") }

// formatValue returns a value as compact JSON: "" if there is none, Redacted if it must not be shown.
func formatValue(p path, v reflect.Value) string {
	switch {
	case !v.IsValid(), v.Kind() == reflect.Pointer && v.IsNil():
		return ""
	case p.redacted, p.isEncrypted():
		return Redacted
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v.Interface()); err != nil {
		return fmt.Sprintf("(%s)", v.Type())
	}
	return strings.TrimSuffix(text.String(), "\n")
}

// BuiltImageOf returns "" unless obj is an ImageBuild.
func BuiltImageOf(obj object.Object) string {
	if build, ok := obj.(*object.ImageBuild); ok {
		return build.Spec.Resolved.Image
	}
	return ""
}

// followsInputs reports whether a field of an ImageBuild only repeats that its hash changes.
func followsInputs(f Change) bool {
	return strings.HasPrefix(f.Path, "spec.resolved.") && f.Path != "spec.resolved.hash"
}
