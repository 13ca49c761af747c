package edit

import (
	"bytes"
	"reflect"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// fieldPath leads to a field through keys and list indexes. Its last step is a key.
type fieldPath []string

// String returns the path as problems show it.
func (p fieldPath) String() string { return jsontree.PathText(p) }

// valueIn returns the field's text as an object declares it, or "".
func (p fieldPath) valueIn(o *load.Object) string {
	text, _ := jsontree.At(jsontree.Decode(o.Declared), p...).(string)
	return text
}

// setIn sets the field in a decoded object, and creates missing objects on the way.
func (p fieldPath) setIn(v any, value string) {
	for _, step := range p[:len(p)-1] {
		if fields, ok := v.(map[string]any); ok && fields[step] == nil {
			fields[step] = map[string]any{}
		}
		v = jsontree.At(v, step)
	}
	if fields, ok := v.(map[string]any); ok {
		fields[p[len(p)-1]] = value
	}
}

// verify returns a rejection unless an edit has set a's field, and has changed only fields as wanted.
func verify(before, after []load.Object, a assignment, wanted []assignment) error {
	sameTarget := func(x, y load.Object) bool { return targetOf(&x) == targetOf(&y) }
	if !slices.EqualFunc(before, after, sameTarget) {
		return rejection("also decides the names of objects")
	}
	var others []string
	for i := range before {
		target := targetOf(&after[i])
		if target == a.target && a.field.valueIn(&after[i]) != a.value {
			if after[i].IsFromCompose() {
				return rejection("does not decide the value: another file overrides it")
			}
			return rejection("does not decide the value: a kustomization overrides it")
		}
		switch {
		case changedAsWanted(&before[i], &after[i], wanted):
		case target == a.target:
			others = append(others, "other fields of "+titleOf(&after[i]))
		default:
			others = append(others, titleOf(&after[i]))
		}
	}
	if len(others) == 0 {
		return nil
	}
	reason := "is shared: the edit would also change " + display.FirstNames(others, 5)
	if a.container != "" {
		reason += ". If they should get the image too, name their objects and containers as well"
	}
	return rejection(reason)
}

var checksumField = fieldPath{"spec", "template", "metadata", "annotations", release.ChecksumAnnotation}

// changedAsWanted reports whether every difference between two declarations of an object is a wanted one.
func changedAsWanted(before, after *load.Object, wanted []assignment) bool {
	if bytes.Equal(before.Declared, after.Declared) {
		return true
	}
	expected := jsontree.Decode(before.Declared)
	for _, a := range wanted {
		if a.target == targetOf(after) && a.field.valueIn(after) == a.value {
			a.field.setIn(expected, a.value)
		}
	}
	if sum := checksumField.valueIn(after); sum != "" { // any edit of an application runs its hooks again
		checksumField.setIn(expected, sum)
	}
	return reflect.DeepEqual(expected, jsontree.Decode(after.Declared))
}
