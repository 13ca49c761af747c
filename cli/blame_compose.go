package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// composeFields returns the position of every key at or below field that is written for an object of a Compose project.
// name is what the user has called the object. The lines that set variables follow the key that uses them.
func composeFields(o *load.Object, name, field string) ([]BlamedField, error) {
	root := o.ComposeKey("")
	if service, ok := parseServiceName(name); ok { // it may run in the Pod of another service
		if container := composeview.ContainerOf(o.Object, service.service); container != "" &&
			container != o.Object.GetName() {
			root = "services." + service.service
		}
	}
	wanted := field
	if !isKeyWithin(field, root) {
		wanted = strings.Trim(root+"."+field, ".")
	}
	settings := slices.DeleteFunc(slices.Clone(o.ComposeSettings()), func(s source.Setting) bool {
		return !isKeyWithin(s.Key, wanted)
	})
	if len(settings) == 0 {
		return nil, Negativef("no file of the project sets %s", oneLine(wanted))
	}
	slices.SortStableFunc(settings, func(a, b source.Setting) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Line, b.Line))
	})
	var fields []BlamedField
	for _, s := range settings {
		for _, at := range append([]source.Place{s.Place}, s.Variables...) {
			f := BlamedField{Field: s.Key, Path: at.Path, Line: at.Line}
			f.column = max(at.Column, 2) // a line of an env file is not followed by indented ones
			fields = addBlamed(fields, f)
		}
	}
	return fields, nil
}

// addBlamed adds a field. The keys of an item in short syntax, such as "8080:80" in ports, become that item.
func addBlamed(fields []BlamedField, f BlamedField) []BlamedField {
	item := f.Field[:strings.LastIndexByte(f.Field, ']')+1]
	i := slices.IndexFunc(fields, func(other BlamedField) bool {
		isSamePlace := other.Path == f.Path && other.Line == f.Line
		return isSamePlace && (other.Field == f.Field || item != "" && isKeyWithin(other.Field, item))
	})
	if i < 0 {
		return append(fields, f)
	}
	if fields[i].Field != f.Field {
		fields[i].Field = item
	}
	return fields
}

// isKeyWithin reports whether a key is ancestor, or is below it. Every key is below "".
func isKeyWithin(key, ancestor string) bool {
	rest, ok := strings.CutPrefix(key, ancestor)
	return ok && (ancestor == "" || rest == "" || rest[0] == '.' || rest[0] == '[')
}
