package fielddiff

import (
	"reflect"
	"strconv"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// customContent returns the fields of a custom object without the metadata. obj may be a Custom or its stored form, a
// CustomObject.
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

// diffUntyped compares two values of a custom object. nil stands for a missing value. No schema says which fields are
// secret, so fields are redacted by name.
func (d *differ) diffUntyped(p path, a, b any) {
	if a == nil && b == nil || !p.differs(func() bool { return reflect.DeepEqual(a, b) }) {
		return
	}
	before, after := childrenOf(p, a), childrenOf(p, b)
	if len(before)+len(after) == 0 || a != nil && b != nil && reflect.TypeOf(a) != reflect.TypeOf(b) {
		p.redacted = p.redacted || len(before)+len(after) > 0 // any nested value may be a secret
		d.addChange(p, reflect.ValueOf(a), reflect.ValueOf(b))
		return
	}
	for text, old := range before {
		current := after[text]
		old.path.redacted = old.path.redacted || current.path.redacted
		d.diffUntyped(old.path, old.value, current.value)
	}
	for text, current := range after {
		if _, both := before[text]; !both {
			d.diffUntyped(current.path, nil, current.value)
		}
	}
}

// untypedChild is a field or an item of an untyped value.
type untypedChild struct {
	value any
	path  path
}

// childrenOf returns the fields of an object, or the items of a list, by their paths.
func childrenOf(p path, value any) map[string]untypedChild {
	children := map[string]untypedChild{}
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			index := strconv.Itoa(i)
			child := p.element(index, index, index)
			children[child.text] = untypedChild{item, child}
		}
	case map[string]any:
		variable, _ := value["name"].(string) // as in a container's env
		for name, item := range value {
			child := p.entry(name).named(name)
			if name == "value" {
				child = child.named(variable)
			}
			if p.text == "" {
				child.text = name
			}
			children[child.text] = untypedChild{item, child}
		}
	}
	return children
}
