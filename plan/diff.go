package plan

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// secretName matches the names of environment variables whose values should not be shown, even if the repository has
// them in plain text.
var secretName = regexp.MustCompile(`(?i)(pass(word|wd|phrase)?|secret|token|credential|private|api_?key|access_?key)`)

// Diff lists the fields in which two objects of one kind differ, ordered by path. It matches elements of lists by their
// keys, so an inserted container does not change those after it. Status and the store's own metadata are left out. The
// values of Secrets, and of environment variables whose names suggest a secret, are never shown.
func Diff(before, after object.Object) []FieldChange {
	d := differ{}
	if is, custom := customContent(after); custom {
		was, _ := customContent(before)
		d.untyped(path{}, was, is)
	} else {
		d.typed(before, after)
	}
	meta := path{text: "metadata"}
	d.diff(meta.field("labels"), reflect.ValueOf(before.GetLabels()), reflect.ValueOf(after.GetLabels()), "")
	annotations, changed := reflect.ValueOf(before.GetAnnotations()), reflect.ValueOf(after.GetAnnotations())
	d.diff(meta.field("annotations"), annotations, changed, "")
	d.hideLastApplied()
	slices.SortStableFunc(d.changes, func(a, b FieldChange) int { return cmp.Compare(a.Path, b.Path) })
	return d.changes
}

// hideLastApplied hides the annotation in which kubectl leaves a copy of the whole object, with all its secrets.
func (d *differ) hideLastApplied() {
	for i := range d.changes {
		c := &d.changes[i]
		if c.Path != "metadata.annotations["+corev1.LastAppliedConfigAnnotation+"]" {
			continue
		}
		for _, value := range []*string{&c.Old, &c.New} {
			if *value != "" {
				*value = Concealed
			}
		}
	}
}

// typed compares two objects of a built-in kind, except for their metadata and status.
func (d *differ) typed(before, after object.Object) {
	secret := object.KindOf(after).Redact != nil
	a, b := reflect.ValueOf(before).Elem(), reflect.ValueOf(after).Elem()
	for _, m := range members(a.Type()) {
		switch a.Type().Field(m.index).Name {
		case "TypeMeta", "ObjectMeta", "Status":
		default:
			at := path{text: m.name, hidden: secret && m.name == "data"}
			d.diff(at, a.Field(m.index), b.Field(m.index), m.key)
		}
	}
}

// path is the path of a value, such as spec.containers[name=web].image.
type path struct {
	text   string
	hidden bool // values here may not be shown
	secret bool // an environment variable that holds a secret: its field "value" is hidden
}

func (p path) field(name string) path {
	if name == "" {
		return p
	}
	return path{text: p.text + "." + name, hidden: p.hidden || p.secret && name == "value"}
}

func (p path) element(key string) path { return path{text: p.text + "[" + key + "]", hidden: p.hidden} }

// entry returns the path of an entry of a map.
func (p path) entry(name string) path {
	if name != "" && !strings.ContainsAny(name, "./[]=") {
		return p.field(name)
	}
	return p.element(name)
}

type differ struct{ changes []FieldChange }

// diff compares two values of one type. One of them may be invalid, which means that it does not exist.
func (d *differ) diff(at path, a, b reflect.Value, key string) {
	if same(a, b) {
		return
	}
	either := firstValid(a, b)
	switch {
	case key != "" && d.list(at, a, b, key):
	case atomic(either.Type()):
		d.changed(at, dropAbsent(a), dropAbsent(b))
	case either.Kind() == reflect.Pointer:
		d.pointer(at, a, b)
	case either.Kind() == reflect.Map:
		d.entries(at, a, b)
	default:
		d.members(at, a, b, either.Type())
	}
}

func firstValid(a, b reflect.Value) reflect.Value {
	if a.IsValid() {
		return a
	}
	return b
}

func (d *differ) pointer(at path, a, b reflect.Value) {
	before := len(d.changes)
	d.diff(at, elem(a), elem(b), "")
	if len(d.changes) == before { // one is nil and the other empty, like emptyDir: {}
		d.changed(at, a, b)
	}
}

func (d *differ) changed(at path, a, b reflect.Value) {
	d.changes = append(d.changes, FieldChange{Path: at.text, Old: show(at, a), New: show(at, b)})
}

// dropAbsent returns v, or an invalid value if v is absent.
func dropAbsent(v reflect.Value) reflect.Value {
	if absent(v) {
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

func (d *differ) members(at path, a, b reflect.Value, t reflect.Type) {
	for _, m := range members(t) {
		d.diff(at.field(m.name), fieldOf(a, m), fieldOf(b, m), m.key)
	}
}

// entries compares two maps. Unlike an empty field, an empty entry differs from a missing one.
func (d *differ) entries(at path, a, b reflect.Value) {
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
		before := lookup(a, key)
		after := lookup(b, key)
		if before.IsValid() == after.IsValid() && same(before, after) {
			continue
		}
		d.changed(at.entry(name), before, after)
	}
}

// list compares two lists element by element. It reports false if the elements cannot be told apart by their keys.
func (d *differ) list(at path, a, b reflect.Value, key string) bool {
	before, _, okA := byKey(a, key)
	after, order, okB := byKey(b, key)
	if !okA || !okB {
		return false
	}
	count := len(d.changes)
	for id, element := range before {
		d.element(at, id, element, after[id])
	}
	for _, id := range order {
		if _, both := before[id]; !both {
			d.element(at, id, reflect.Value{}, after[id])
		}
	}
	if len(d.changes) == count { // only the order differs; that matters, because init containers run in order
		d.changes = append(d.changes, FieldChange{Path: at.text, Old: orderOf(a, key), New: orderOf(b, key)})
	}
	return true
}

func (d *differ) element(at path, id string, a, b reflect.Value) {
	inside := at.element(id)
	name, isName := strings.CutPrefix(id, "name=")
	inside.secret = isName && secretName.MatchString(name)
	d.diff(inside, a, b, "")
}

func orderOf(list reflect.Value, key string) string {
	_, order, _ := byKey(list, key)
	return fmt.Sprintf("order %s", strings.Join(order, " "))
}

// show returns a value as compact JSON: "" if there is none, Concealed if it may not be shown.
func show(at path, v reflect.Value) string {
	switch {
	case !v.IsValid(), v.Kind() == reflect.Pointer && v.IsNil():
		return ""
	case at.hidden:
		return Concealed
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v.Interface()); err != nil {
		return fmt.Sprintf("(%s)", v.Type())
	}
	return strings.TrimSuffix(text.String(), "\n")
}
