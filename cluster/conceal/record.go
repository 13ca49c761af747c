package conceal

import (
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
	nested, err := object.EncryptedRecord.Decode(annotation)
	if err != nil { // any value may be secret (P11)
		nested = map[string]any{
			"metadata": map[string]any{"annotations": ""},
			"spec":     "", "data": "", "binaryData": "", "parameters": "",
		}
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
