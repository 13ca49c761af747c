package conceal

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// minCopyBytes is the length from which copies of a value are searched for. Shorter ones match other words.
const minCopyBytes = 6

func treeOf(obj object.Object) any {
	text, err := json.Marshal(obj)
	if err != nil {
		panic(fmt.Sprintf("conceal: a stored %T is not JSON", obj))
	}
	return jsontree.Decode(text)
}

// mapLeaves replaces each text, number and boolean at or below a path.
func mapLeaves(node any, path []string, replace func(any) any) any {
	rest := path[min(1, len(path)):]
	switch node := node.(type) {
	case nil:
	case map[string]any:
		for key, child := range node {
			if len(path) == 0 || path[0] == key {
				node[key] = mapLeaves(child, rest, replace)
			}
		}
	case []any:
		for i, child := range node {
			if len(path) == 0 || path[0] == strconv.Itoa(i) {
				node[i] = mapLeaves(child, rest, replace)
			}
		}
	default:
		if len(path) == 0 {
			return replace(node)
		}
	}
	return node
}

// rewrite returns a copy of obj in which the values at the paths are replaced. It skips the fields whose type the
// new value does not fit.
func rewrite(obj object.Object, paths [][]string, replace func(any) any) object.Object {
	if len(paths) == 0 {
		return obj
	}
	tree := treeOf(obj)
	for _, path := range paths {
		mapLeaves(tree, path, replace)
	}
	rewritten := reflect.New(reflect.TypeOf(obj).Elem()).Interface().(object.Object)
	if custom, ok := obj.(*object.Custom); ok {
		rewritten = &object.Custom{Resource: custom.Resource}
	}
	text, _ := json.Marshal(tree) // it was decoded from JSON
	switch {
	case json.Unmarshal(text, rewritten) == nil:
		return rewritten
	case len(paths) == 1:
		return rewrite(obj, childPaths(tree, paths[0]), replace)
	}
	half := len(paths) / 2
	return rewrite(rewrite(obj, paths[:half], replace), paths[half:], replace)
}

// childPaths returns the paths of the entries or items at a path.
func childPaths(tree any, path []string) (paths [][]string) {
	children := map[string]any{"": tree}
	for _, step := range slices.Concat([]string{""}, path) {
		children = childrenOf(children[step])
	}
	for _, step := range slices.Sorted(maps.Keys(children)) {
		paths = append(paths, append(slices.Clip(path), step))
	}
	return paths
}

func childrenOf(node any) map[string]any {
	items, isList := node.([]any)
	children, _ := node.(map[string]any)
	if isList {
		children = map[string]any{}
	}
	for i, item := range items {
		children[strconv.Itoa(i)] = item
	}
	return children
}

// hideFields hides the fields that can hold text. The others, such as replicas, are settings that clients calculate
// with.
func hideFields(obj object.Object, paths [][]string) object.Object {
	slices.SortFunc(paths, slices.Compare)
	return rewrite(obj, slices.CompactFunc(paths, slices.Equal), func(any) any { return redact.HiddenField })
}

// textsAt returns the texts at the paths that are long enough to be searched for.
func textsAt(obj object.Object, paths [][]string) (texts []string) {
	if len(paths) == 0 {
		return nil
	}
	tree := treeOf(obj)
	for _, path := range paths {
		mapLeaves(tree, path, func(value any) any {
			text, _ := value.(string)
			if len(text) >= minCopyBytes {
				texts = append(texts, text)
			}
			return value
		})
	}
	return texts
}

// withoutNameParts drops the values that are part of an object's name, because a gap there would give them away.
func withoutNameParts(obj object.Object, values []string) []string {
	return slices.DeleteFunc(values, func(value string) bool { return strings.Contains(obj.GetName(), value) })
}

// replacerOf hides values, also where they are quoted.
func replacerOf(values []string) *strings.Replacer {
	slices.SortFunc(values, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // longest match first
	var pairs []string
	for _, value := range values {
		quoted := strconv.Quote(value)
		pairs = append(pairs, quoted[1:len(quoted)-1], redact.Hidden, value, redact.Hidden)
	}
	return strings.NewReplacer(pairs...)
}

// hideCopies removes values from all texts below the paths.
func hideCopies(obj object.Object, paths [][]string, values []string) object.Object {
	replacer := replacerOf(withoutNameParts(obj, values))
	return rewrite(obj, paths, func(value any) any {
		if text, ok := value.(string); ok {
			return replacer.Replace(text)
		}
		return value
	})
}
