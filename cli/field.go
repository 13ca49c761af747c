package cli

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// fieldSteps splits the path of a field, such as spec.containers[name=web].image. Keys in brackets may hold dots.
func fieldSteps(field string) (steps []string) {
	for field != "" {
		if inside, ok := strings.CutPrefix(field, "["); ok {
			step, rest, _ := strings.Cut(inside, "]")
			steps = append(steps, step)
			field = strings.TrimPrefix(rest, ".")
			continue
		}
		end := strings.IndexAny(field, ".[")
		if end < 0 {
			return append(steps, field)
		}
		steps = append(steps, field[:end])
		field = strings.TrimPrefix(field[end:], ".")
	}
	return steps
}

// joinField appends a field name to the path of its parent.
func joinField(parent, name string) string {
	switch {
	case strings.ContainsAny(name, "./[]="):
		return parent + "[" + name + "]"
	case parent == "":
		return name
	}
	return parent + "." + name
}

// findField looks up a field in an object. at is the field's path with list items given by index, the form that
// load.Object.Position takes. If the object lacks the field, known is false, and at and v describe the nearest ancestor
// that exists.
func findField(obj any, field string) (at string, v any, known bool) {
	v = obj
	for _, step := range fieldSteps(field) {
		switch parent := v.(type) {
		case map[string]any:
			next, ok := parent[step]
			if !ok {
				return at, v, false
			}
			at, v = joinField(at, step), next
		case []any:
			i := itemNamed(parent, step)
			if i < 0 {
				return at, v, false
			}
			at, v = fmt.Sprintf("%s[%d]", at, i), parent[i]
		default:
			return at, v, false
		}
	}
	return at, v, true
}

// itemNamed returns the index of the item that step selects, or -1. step is an index or a list of fields, as in
// port=53,protocol=UDP. A field that an item omits matches any value, since the value may be the default. At least one
// field must be set.
func itemNamed(items []any, step string) int {
	if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(items) {
		return i
	}
	return slices.IndexFunc(items, func(item any) bool {
		fields, ok := item.(map[string]any)
		matched := false
		for pair := range strings.SplitSeq(step, ",") {
			key, want, _ := strings.Cut(pair, "=")
			has, set := fields[key]
			if set && fmt.Sprint(has) != want {
				return false
			}
			matched = matched || set
		}
		return ok && matched
	})
}

// childPaths lists the paths of the direct children of v, whose own path is at.
func childPaths(at string, v any) (paths []string) {
	switch v := v.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			paths = append(paths, joinField(at, name))
		}
	case []any:
		for i := range v {
			paths = append(paths, fmt.Sprintf("%s[%d]", at, i))
		}
	}
	return paths
}

// leaves lists the paths of all leaf values at or below a path.
func leaves(obj any, at string) (paths []string) {
	_, v, _ := findField(obj, at)
	inner := childPaths(at, v)
	if len(inner) == 0 {
		return []string{at}
	}
	for _, path := range inner {
		paths = append(paths, leaves(obj, path)...)
	}
	return paths
}
