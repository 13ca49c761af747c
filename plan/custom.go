package plan

import (
	"reflect"
	"strconv"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Plans treat custom objects in their stored form, as CustomObjects. Only reports and messages show their own kind.

// storedKind finds a kind that a Source may name.
func storedKind(gvk schema.GroupVersionKind) (object.Kind, bool) {
	if kind, ok := object.ByGVK(gvk); ok {
		return kind, true
	}
	if kind := object.KindFor[*object.CustomObject](); kind.GroupVersionKind == gvk {
		return kind, true
	}
	return object.Kind{}, false
}

// shown returns the kind and key under which users know the object of a change.
func (c *Change) shown() (object.Kind, state.Key) {
	for _, obj := range []object.Object{c.After, c.Before} {
		if stored, ok := obj.(*object.CustomObject); ok {
			custom := stored.Unwrap()
			return object.KindOf(custom), state.KeyOf(custom)
		}
	}
	return c.Kind, c.Key
}

// acceptNames keeps the status of a changed CustomResourceDefinition in step with its spec.
func (c *Change) acceptNames(tx *state.Txn) {
	if definition, ok := c.After.(*object.Definition); ok {
		tx.SetStatus(definition)
	}
}

// customContent returns the fields of a custom object in either of its forms, without the metadata.
func customContent(obj object.Object) (content map[string]any, ok bool) {
	if stored, wrapped := obj.(*object.CustomObject); wrapped {
		obj = stored.Unwrap()
	}
	custom, ok := obj.(*object.Custom)
	if !ok {
		return nil, false
	}
	content = custom.Content()
	delete(content, "metadata")
	return content, true
}

// untyped compares two values of a custom object. nil stands for a missing value. No schema says which fields are
// secret, so their names decide.
func (d *differ) untyped(at path, a, b any) {
	if reflect.DeepEqual(a, b) {
		return
	}
	before, after := childrenOf(at, a), childrenOf(at, b)
	if len(before)+len(after) == 0 || a != nil && b != nil && reflect.TypeOf(a) != reflect.TypeOf(b) {
		at.hidden = at.hidden || len(before)+len(after) > 0 // a secret may be anywhere in it
		d.changed(at, reflect.ValueOf(a), reflect.ValueOf(b))
		return
	}
	for text, was := range before {
		is := after[text]
		d.untyped(path{text: text, hidden: was.hidden || is.hidden}, was.value, is.value)
	}
	for text, is := range after {
		if _, both := before[text]; !both {
			d.untyped(path{text: text, hidden: is.hidden}, nil, is.value)
		}
	}
}

// child is a field or an item of an untyped value.
type child struct {
	value  any
	hidden bool
}

// childrenOf returns the fields of an object, or the items of a list, by their paths.
func childrenOf(at path, value any) map[string]child {
	children := map[string]child{}
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			children[at.element(strconv.Itoa(i)).text] = child{item, at.hidden}
		}
	case map[string]any:
		variable, _ := value["name"].(string) // as in a container's env
		for name, item := range value {
			hidden := at.hidden || secretName.MatchString(name) || name == "value" && secretName.MatchString(variable)
			text := at.entry(name).text
			if at.text == "" {
				text = name
			}
			children[text] = child{item, hidden}
		}
	}
	return children
}
