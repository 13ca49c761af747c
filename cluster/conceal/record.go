package conceal

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Fields returns the encrypted fields in a value of object.EncryptedAnnotation, sorted by path.
func Fields(annotation string) []object.EncryptedField {
	return slices.DeleteFunc(Entries(annotation), isRecord)
}

func isRecord(f object.EncryptedField) bool {
	return len(f.Path) == 0 || strings.HasPrefix(f.Path[0], "$")
}

// Entries is like Fields, but includes the records of package plan, whose paths begin with "$".
func Entries(annotation string) []object.EncryptedField {
	if annotation == "" {
		return nil // before nested is allocated
	}
	var nested any
	if json.Unmarshal([]byte(annotation), &nested) != nil {
		return nil
	}
	return appendLeaves(nil, nil, nested)
}

func appendLeaves(fields []object.EncryptedField, path []string, nested any) []object.EncryptedField {
	if digest, ok := nested.(string); ok {
		return append(fields, object.EncryptedField{Path: slices.Clone(path), Digest: digest})
	}
	children, _ := nested.(map[string]any)
	for _, step := range slices.Sorted(maps.Keys(children)) {
		fields = appendLeaves(fields, append(path, step), children[step])
	}
	return fields
}
