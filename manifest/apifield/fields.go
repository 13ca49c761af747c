// Package apifield describes the field names of the API types: the JSON fields of a struct, and which parts of a field
// path are safe to show in a message. Start at Of and Redact.
package apifield

import (
	"reflect"
	"strconv"
	"strings"
	"sync"
)

// Fields are the JSON fields of a struct.
type Fields struct {
	Index map[string][]int // maps a field name to its index for reflect.Value.FieldByIndex
	Names []string         // the current field names; former names still decode, but are never suggested
}

var structCache sync.Map // maps reflect.Type to Fields

// Of returns the JSON fields of a struct type, including those of embedded structs.
func Of(t reflect.Type) Fields {
	if cached, ok := structCache.Load(t); ok {
		return cached.(Fields)
	}
	f := Fields{Index: map[string][]int{}}
	f.collect(t, nil)
	structCache.Store(t, f)
	return f
}

func (f *Fields) collect(t reflect.Type, parentIndex []int) {
	for i := range t.NumField() {
		field := t.Field(i)
		index := append(append([]int{}, parentIndex...), i)
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case name == "-" || !field.IsExported():
		case name == "" && (field.Anonymous || strings.Contains(options, "inline")):
			f.collect(field.Type, index)
		case name != "":
			f.Index[name] = index
			if field.Tag.Get("unlisted") == "" {
				f.Names = append(f.Names, name)
			}
		}
	}
}

// CutStep splits a field path into its first segment and the rest. Keys in brackets may contain dots.
func CutStep(path string) (step, rest string) {
	if key, ok := strings.CutPrefix(path, "["); ok {
		step, rest, _ = strings.Cut(key, "]")
		return step, strings.TrimPrefix(rest, ".")
	}
	end := strings.IndexAny(path, ".[")
	if end < 0 {
		return path, ""
	}
	return path[:end], strings.TrimPrefix(path[end:], ".")
}

// Join formats the path of a built-in field, as in spec.containers[0].image.
func Join(path []string) (field string) {
	for _, step := range path {
		if _, err := strconv.Atoi(step); err == nil {
			field += "[" + step + "]"
		} else {
			field += "." + step
		}
	}
	return strings.TrimPrefix(field, ".")
}

// IsWithin reports whether field equals ancestor or is nested in it. Every field is nested in "".
func IsWithin(field, ancestor string) bool {
	rest, ok := strings.CutPrefix(field, ancestor)
	return ok && (rest == "" || ancestor == "" || rest[0] == '.' || rest[0] == '[')
}
