// Package jsontree finds and names the fields of JSON that is decoded into maps and lists. A path is a list of keys and
// decimal indexes. Start at Decode and At.
package jsontree

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"
	"strings"
)

// Decode returns nil if text is not JSON. Numbers stay exact, as json.Number.
func Decode(text []byte) (tree any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&tree) != nil {
		return nil
	}
	return tree
}

// At returns the value at a path, or nil.
func At(tree any, path ...string) any {
	for _, step := range path {
		switch parent := tree.(type) {
		case map[string]any:
			tree = parent[step]
		case []any:
			i, err := strconv.Atoi(step)
			if err != nil || i < 0 || i >= len(parent) {
				return nil
			}
			tree = parent[i]
		default:
			return nil
		}
	}
	return tree
}

// PathText returns a path as problems show it, such as spec.containers[0].image.
func PathText(path []string) (text string) {
	for _, step := range path {
		if _, err := strconv.Atoi(step); err == nil {
			text += "[" + step + "]"
		} else {
			text = JoinKey(text, step)
		}
	}
	return text
}

// JoinKey appends a key to the text of a path.
func JoinKey(parent, key string) string {
	if key == "" || strings.ContainsAny(key, "./[]=") {
		return parent + "[" + key + "]"
	}
	return strings.TrimPrefix(parent+"."+key, ".")
}

// TypeOf returns a value's type, as JSON Schema names it.
func TypeOf(value any) string {
	switch value := value.(type) {
	case string:
		return "string"
	case bool:
		return "boolean"
	case int64:
		return "integer"
	case float64:
		if value == math.Trunc(value) && math.Abs(value) < 1<<53 {
			return "integer"
		}
		return "number"
	case []any:
		return "array"
	case map[string]any:
		return "object"
	}
	return "null"
}
