package policy

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/state"
)

// This file hides secret values from policies. Otherwise the author of a pull request could use a policy to confirm a
// guess, and lint and activation would disagree.

// RecordedFunc returns the fields of a stored object that were encrypted in Git. The store has them decrypted.
type RecordedFunc func(kind object.Kind, key state.Key) []object.EncryptedField

// mark returns objects with their recorded fields listed as encrypted. f may be nil.
func (f RecordedFunc) mark(objects []decode.Located) []decode.Located {
	if f == nil {
		return objects
	}
	marked := slices.Clone(objects)
	for i, d := range objects {
		if fields := f(d.Kind, state.Key{Namespace: d.ID.Namespace, Name: d.ID.Name}); len(fields) > 0 {
			declaration := *d.Declaration
			declaration.Encrypted = slices.Concat(d.Encrypted, fields)
			marked[i].Declaration = &declaration
		}
	}
	return marked
}

// blank replaces encrypted text. It is valid as base64, as a quantity and as a name.
const blank = "0000"

// withoutEncrypted returns an object with constants in place of its encrypted values. Defaults are set afterwards,
// because some depend on other fields.
func withoutEncrypted(d decode.Located) object.Object { return withConstants(d, blankOf) }

// constantFunc returns what replaces the encrypted value at a path.
type constantFunc func(path []string, value any) any

func withConstants(d decode.Located, constant constantFunc) object.Object {
	if len(d.Encrypted) == 0 {
		return d.Object
	}
	var content map[string]any
	custom, isCustom := d.Object.(*object.Custom)
	if isCustom {
		content = custom.Content()
	} else {
		_ = utiljson.Unmarshal(d.Declared, &content) // an invalid object may have no declaration
	}
	decodeWith := func(replace constantFunc) (object.Object, error) {
		for _, field := range d.Encrypted {
			replaceAt(content, field.Path, func(old any) any { return replace(field.Path, old) })
		}
		obj := d.Kind.New()
		return obj, json.Unmarshal(mustJSON(content), obj)
	}
	obj, err := decodeWith(constant)
	if err != nil { // a duration or a time cannot hold the constant, and the decoder has skipped all fields after it
		obj, _ = decodeWith(func([]string, any) any { return nil })
	}
	obj.SetNamespace(d.ID.Namespace)
	if !isCustom {
		kube.Default(obj)
	}
	return obj
}

func blankOf(_ []string, value any) any {
	switch value.(type) {
	case string:
		return blank
	case bool:
		return false
	}
	return 0
}

// replaceAt replaces the value at a path in decoded JSON, if there is one.
func replaceAt(value any, path []string, replace func(old any) any) any {
	if len(path) == 0 {
		return replace(value)
	}
	switch value := value.(type) {
	case map[string]any:
		if child, ok := value[path[0]]; ok {
			value[path[0]] = replaceAt(child, path[1:], replace)
		}
	case []any:
		if i, err := strconv.Atoi(path[0]); err == nil && i >= 0 && i < len(value) {
			value[i] = replaceAt(value[i], path[1:], replace)
		}
	}
	return value
}

// visible returns a declared object as admission policies see it.
func visible(d decode.Located) subject {
	s := subject{Object: withoutEncrypted(d), kind: d.Kind}
	for _, field := range d.Encrypted {
		s.hidden = append(s.hidden, field.Path)
	}
	if secret, ok := s.Object.(*corev1.Secret); ok {
		for _, key := range slices.Sorted(maps.Keys(secret.Data)) {
			s.hidden = append(s.hidden, []string{"data", key})
		}
		s.Object = d.Kind.Redact(secret)
	} else if len(d.Encrypted) > 0 {
		s.hideDifferences(withConstants(d, otherBlankOf))
	}
	return s
}

// document is an object as it is sent to the child process.
type document struct {
	JSON   json.RawMessage
	Hidden [][]string `json:",omitempty"` // the paths of the values that expressions must not read
}

// content decodes a document, which may be nil. An expression that reads a hidden value fails, so encrypting a field
// does not bypass a policy.
func (d *document) content() (content map[string]any, err error) {
	if d == nil {
		return nil, nil
	}
	if err := utiljson.Unmarshal(d.JSON, &content); err != nil {
		return nil, fmt.Errorf("decode an object: %w", err)
	}
	for _, path := range d.Hidden {
		last := len(path) - 1
		replaceAt(content, path[:last], func(parent any) any {
			fields, isObject := parent.(map[string]any)
			if !isObject { // CEL's "in" skips items that are errors, so the whole list is hidden
				return kube.HiddenValue()
			}
			fields[path[last]] = kube.HiddenValue() // it may be missing, because JSON omits false and 0
			return fields
		})
	}
	return content, nil
}

func mustJSON(value any) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic(fmt.Sprintf("policy: %T is not JSON", value)) // it was decoded from JSON
	}
	return text
}
