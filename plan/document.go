package plan

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// document is an object's JSON as maps and lists. Its fields are addressed like object.EncryptedField.Path.
type document struct {
	root     any
	isStored bool // it is a CustomObject, which has a manifest's fields in spec.fields
}

// parseDocument returns an empty document if text is not JSON.
func parseDocument(kind object.Kind, text []byte) document {
	isStored := kind.GroupKind() == object.KindFor[*object.CustomObject]().GroupKind()
	return document{jsontree.Decode(text), isStored}
}

// get returns the value of a field, or nil.
func (d document) get(path []string) any { return jsontree.At(d.root, d.storedPath(path)...) }

// set replaces the value of a field, if the field exists.
func (d document) set(path []string, value any) {
	if d.get(path) == nil || len(path) == 0 {
		return
	}
	path = d.storedPath(path)
	last := path[len(path)-1]
	switch parent := jsontree.At(d.root, path[:len(path)-1]...).(type) {
	case map[string]any:
		parent[last] = value
	case []any:
		i, _ := strconv.Atoi(last) // get has found it
		parent[i] = value
	}
}

func (d document) storedPath(path []string) []string {
	if !d.isStored || len(path) > 0 && path[0] == "metadata" {
		return path
	}
	return slices.Concat([]string{"spec", "fields"}, path)
}

func marshal(v any) []byte {
	encoded, _ := json.Marshal(v) // strings and numbers cannot fail
	return encoded
}
