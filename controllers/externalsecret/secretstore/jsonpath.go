package secretstore

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// We don't use client-go's JSONPath: it is a different dialect, its work is unbounded, and its errors quote values.

const quoted = `(?:"([^"]*)"|'([^']*)')`

var (
	childStep    = regexp.MustCompile(`^(?:\.([^.\[\]*\s]+)|\[(\d+)\]|\[` + quoted + `\])`)
	wildcardStep = regexp.MustCompile(`^(?:\.\*|\[\*\])`)
	filterStep   = regexp.MustCompile(`^\[\?\s*\(?\s*@\.([\w.-]+)\s*==\s*(?:` + quoted + `|([\w.-]+))\s*\)?\s*\]`)

	errPathSyntax = errors.New(`result.jsonPath may use only $, .name, ['name'], [0], [*] and [?(@.name=="text")]`)
	errNoMatch    = errors.New("result.jsonPath matches nothing in the response")
)

// selectPath returns the first value that a JSONPath matches. It visits each value at most once.
func selectPath(root any, path string) (any, error) {
	path, ok := strings.CutPrefix(strings.TrimSpace(path), "$")
	if !ok {
		return nil, errPathSyntax
	}
	values := []any{root}
	for path != "" {
		step, length := parseStep(path)
		if length == 0 {
			return nil, errPathSyntax
		}
		var next []any
		for _, value := range values {
			next = append(next, step(value)...)
		}
		values, path = next, path[length:]
	}
	if len(values) == 0 {
		return nil, errNoMatch
	}
	return values[0], nil
}

// parseStep returns the first step of a path, and its length in bytes. The length is 0 if the step is invalid.
func parseStep(path string) (step func(any) []any, length int) {
	if match := childStep.FindStringSubmatch(path); match != nil {
		return func(value any) []any {
			if child, ok := childOf(value, strings.Join(match[1:], "")); ok {
				return []any{child}
			}
			return nil
		}, len(match[0])
	}
	if match := filterStep.FindStringSubmatch(path); match != nil {
		differs := func(item any) bool {
			fields, _ := item.(map[string]any)
			field, err := property(fields, match[1])
			return err != nil || string(bytesOf(field)) != strings.Join(match[2:], "")
		}
		return func(value any) []any { return slices.DeleteFunc(childrenOf(value), differs) }, len(match[0])
	}
	return childrenOf, len(wildcardStep.FindString(path))
}

// childrenOf returns the items of a list, or the fields of an object in the order of their names.
func childrenOf(value any) (children []any) {
	if list, ok := value.([]any); ok {
		return slices.Clone(list)
	}
	fields, _ := value.(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		children = append(children, fields[name])
	}
	return children
}
