package plan

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/object"
)

// This file reads the structure of Kubernetes' types from their tags for strategic merge patches.

// member is one JSON field of a struct.
type member struct {
	index int
	name  string // "" if the field is inlined
	key   string // patchMergeKey: the field that identifies an element of this list
}

// members lists the JSON fields of a struct type. The result must not be modified.
func members(t reflect.Type) []member {
	if known, ok := storedMembers()[t]; ok {
		return known
	}
	return readMembers(t)
}

// storedMembers has the members of all structs in stored objects. Reading tags each time takes a third of a Diff.
var storedMembers = sync.OnceValue(func() map[reflect.Type][]member {
	all := map[reflect.Type][]member{}
	for _, kind := range object.Stored() {
		collectMembers(all, reflect.TypeOf(kind.New()))
	}
	return all
})

func collectMembers(all map[reflect.Type][]member, t reflect.Type) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if _, known := all[t]; known || t.Kind() != reflect.Struct {
		return
	}
	all[t] = readMembers(t)
	for i := range t.NumField() {
		collectMembers(all, t.Field(i).Type)
	}
}

func readMembers(t reflect.Type) []member {
	out := make([]member, 0, t.NumField())
	for i := range t.NumField() {
		f := t.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		key := f.Tag.Get("patchMergeKey")
		if f.Type == taints {
			// Kubernetes treats a node's taints as one value, but here both Git and the cluster set some. keyMembers
			// adds the effect.
			key = "key"
		}
		out = append(out, member{index: i, name: name, key: key})
	}
	return out
}

var taints = reflect.TypeFor[[]corev1.Taint]()

var marshaler = reflect.TypeFor[json.Marshaler]()

// atomic reports whether values of a type change as a whole, not field by field.
func atomic(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Struct:
		return reflect.PointerTo(t).Implements(marshaler)
	case reflect.Map:
		return t.Key().Kind() != reflect.String
	case reflect.Pointer:
		return atomic(t.Elem())
	}
	return true
}

// absent reports whether JSON with omitempty would leave v out.
func absent(v reflect.Value) bool {
	if !v.IsValid() {
		return true
	}
	switch v.Kind() {
	case reflect.Map, reflect.Slice:
		return v.Len() == 0
	}
	return v.IsZero()
}

// same compares as Kubernetes does: nil equals empty, and quantities are compared as numbers.
func same(a, b reflect.Value) bool {
	if absent(a) || absent(b) {
		return absent(a) && absent(b)
	}
	if a.Kind() != reflect.Pointer && a.Kind() != reflect.Struct && a.Comparable() {
		return a.Equal(b)
	}
	if a.CanAddr() && b.CanAddr() {
		a, b = a.Addr(), b.Addr() // so that Interface copies nothing
	}
	return apiequality.Semantic.DeepEqual(a.Interface(), b.Interface())
}

// lookup returns an entry of a map. It is invalid if there is none, or if the map itself is invalid.
func lookup(m, key reflect.Value) reflect.Value {
	if !m.IsValid() {
		return m
	}
	return m.MapIndex(key)
}

// byKey indexes the elements of a list by their merge key, and returns the keys in order. It returns false if two
// elements have the same key: then the list must be treated as one value.
func byKey(list reflect.Value, key string) (elements map[string]reflect.Value, order []string, ok bool) {
	elements = map[string]reflect.Value{}
	if !list.IsValid() {
		return elements, nil, true
	}
	element := list.Type().Elem()
	if element.Kind() != reflect.Struct {
		return nil, nil, false
	}
	parts := keyMembers(element, key)
	for i := range list.Len() {
		id := elementKey(list.Index(i), parts)
		if _, twice := elements[id]; twice {
			return nil, nil, false
		}
		elements[id] = list.Index(i)
		order = append(order, id)
	}
	return elements, order, true
}

// keyMembers returns the fields that identify an element: the merge key, and protocol or effect if the type has one.
// Two ports may have the same number if their protocols differ, and two taints the same key if their effects do.
func keyMembers(element reflect.Type, key string) (parts []member) {
	for _, m := range members(element) {
		if m.name == key || m.name == "protocol" || m.name == "effect" {
			parts = append(parts, m)
		}
	}
	return parts
}

// elementKey returns an element's key, such as "name=web" or "port=53,protocol=UDP".
func elementKey(element reflect.Value, parts []member) string {
	texts := make([]string, len(parts))
	for i, m := range parts {
		texts[i] = fmt.Sprintf("%s=%v", m.name, element.Field(m.index).Interface())
	}
	return strings.Join(texts, ",")
}
