package commits

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
)

// SplitFieldPath splits the path of a field, such as spec.containers[name=web].image. Keys in brackets may contain
// dots.
func SplitFieldPath(field string) (steps []string) {
	for field != "" {
		var step string
		step, field = apifield.CutStep(field)
		steps = append(steps, step)
	}
	return steps
}

// FindField looks up a field in an object. resolved is the field's path with list items given by index, as
// load.Object.Position expects. If the object lacks the field, found is false, and resolved and v describe the nearest
// ancestor that exists.
func FindField(obj any, field string) (resolved string, v any, found bool) {
	v = obj
	for _, step := range SplitFieldPath(field) {
		switch parent := v.(type) {
		case map[string]any:
			next, ok := parent[step]
			if !ok {
				return resolved, v, false
			}
			resolved, v = jsontree.JoinKey(resolved, step), next
		case []any:
			i := findListItem(parent, step)
			if i < 0 {
				return resolved, v, false
			}
			resolved, v = fmt.Sprintf("%s[%d]", resolved, i), parent[i]
		default:
			return resolved, v, false
		}
	}
	return resolved, v, true
}

// findListItem returns the index of the item that step selects, or -1. step is an index or a list of fields, as in
// port=53,protocol=UDP. If an item omits a field, that field matches any value, because the value may be the default.
// The item must set at least one of the fields.
func findListItem(items []any, step string) int {
	if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(items) {
		return i
	}
	return slices.IndexFunc(items, func(item any) bool {
		fields, ok := item.(map[string]any)
		matched := false
		for pair := range strings.SplitSeq(step, ",") {
			key, want, _ := strings.Cut(pair, "=")
			value, set := fields[key]
			if set && fmt.Sprint(value) != want {
				return false
			}
			matched = matched || set
		}
		return ok && matched
	})
}

// Children returns the direct children of v, whose own path is parent, and their paths.
func Children(parent string, v any) (children []any, paths []string) {
	switch v := v.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			children = append(children, v[name])
			paths = append(paths, jsontree.JoinKey(parent, name))
		}
	case []any:
		children = v
		for i := range v {
			paths = append(paths, fmt.Sprintf("%s[%d]", parent, i))
		}
	}
	return children, paths
}

// LeafPaths lists the paths of all leaf values at or below v, whose own path is parent.
func LeafPaths(parent string, v any) (leaves []string) {
	children, paths := Children(parent, v)
	if len(children) == 0 {
		return []string{parent}
	}
	for i, child := range children {
		leaves = append(leaves, LeafPaths(paths[i], child)...)
	}
	return leaves
}
