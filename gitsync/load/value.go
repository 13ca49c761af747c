package load

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// form is the type of a value in YAML or JSON.
type form uint8

const (
	formNull form = iota
	formBool
	formNumber
	formText
	formList
	formObject
)

// String names the form in messages.
func (f form) String() string {
	return [...]string{"nothing", "true or false", "a number", "text", "a list", "an object"}[f]
}

// position is a place in a file. Line and column count from 1, columns in characters.
type position struct{ line, col int }

// value is a value in YAML or JSON, with its place. Aliases share their values, so values form a graph without cycles,
// and a value must not be changed unless it is a copy.
type value struct {
	form form
	text string // scalars only: text without quotes, "true" or "false", or a number as it is written in the file
	word bool   // a bool that is written as yes, no, on, off, y or n
	position
	keys   []key    // objects only, in the order of the file
	items  []*value // the items of a list, or the values of keys
	size   int      // in bytes, with all aliases written out
	height int      // levels of objects and lists, including this one
}

// key is the name of a field or map entry, with its place.
type key struct {
	name string
	position
}

// get returns the value of a key, nil if there is none.
func (v *value) get(name string) *value {
	_, item := v.find(name)
	return item
}

// find returns a key and its value. The value is nil if the key is missing, or if v is nil or not an object.
func (v *value) find(name string) (key, *value) {
	if v == nil || v.form != formObject {
		return key{}, nil
	}
	for i, k := range v.keys {
		if k.name == name {
			return k, v.items[i]
		}
	}
	return key{}, nil
}

// set adds a key or replaces its value.
func (v *value) set(name string, item *value) {
	for i, k := range v.keys {
		if k.name == name {
			v.items[i] = item
			return
		}
	}
	v.keys = append(v.keys, key{name: name, position: item.position})
	v.items = append(v.items, item)
}

// raw returns v as encoding/json would decode it, except that numbers stay text.
func (v *value) raw() any {
	switch v.form {
	case formNull:
		return nil
	case formBool:
		return v.text == "true"
	case formList:
		list := make([]any, len(v.items))
		for i, item := range v.items {
			list[i] = item.raw()
		}
		return list
	case formObject:
		object := make(map[string]any, len(v.keys))
		for i, k := range v.keys {
			object[k.name] = v.items[i].raw()
		}
		return object
	}
	return v.text
}

// appendJSON appends v as JSON. Keys are sorted and those with null left out, so equal content has equal bytes.
func (v *value) appendJSON(b []byte) []byte {
	switch v.form {
	case formNull:
		return append(b, "null"...)
	case formBool, formNumber:
		return append(b, v.text...)
	case formText:
		return appendQuoted(b, v.text)
	case formList:
		b = append(b, '[')
		for i, item := range v.items {
			if i > 0 {
				b = append(b, ',')
			}
			b = item.appendJSON(b)
		}
		return append(b, ']')
	}
	return v.appendObject(b)
}

func (v *value) appendObject(b []byte) []byte {
	order := make([]int, 0, len(v.keys))
	for i := range v.keys {
		if v.items[i].form != formNull {
			order = append(order, i)
		}
	}
	slices.SortFunc(order, func(i, j int) int { return strings.Compare(v.keys[i].name, v.keys[j].name) })
	b = append(b, '{')
	for n, i := range order {
		if n > 0 {
			b = append(b, ',')
		}
		b = appendQuoted(b, v.keys[i].name)
		b = append(b, ':')
		b = v.items[i].appendJSON(b)
	}
	return append(b, '}')
}

const hexDigits = "0123456789abcdef"

// appendQuoted appends s as a JSON string. s must be valid UTF-8.
func appendQuoted(b []byte, s string) []byte {
	b = append(b, '"')
	for i := 0; i < len(s); {
		c := s[i]
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c == '\n':
			b = append(b, '\\', 'n')
		case c < ' ' || c == 0x7f:
			b = append(b, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
		case c < utf8.RuneSelf:
			b = append(b, c)
		default:
			_, n := utf8.DecodeRuneInString(s[i:])
			b = append(b, s[i:i+n]...)
			i += n
			continue
		}
		i++
	}
	return append(b, '"')
}

// place returns the value of a field path such as spec.containers[0].resources.limits[cpu], and the position of its key
// or list item. If the document lacks the field, complete is false and the results are for the last part that exists.
func (v *value) place(path string) (at *value, keyAt position, complete bool) {
	at, keyAt = v, v.position
	for path != "" {
		var step string
		step, path = cutStep(path)
		next, nextAt := at.step(step)
		if next == nil {
			return at, keyAt, false
		}
		at, keyAt = next, nextAt
	}
	return at, keyAt, true
}

// step returns the field, map entry or list item with this name, and its position. The value is nil if there is none.
func (v *value) step(name string) (*value, position) {
	if v.form == formList {
		i, err := strconv.Atoi(name)
		if err != nil || i < 0 || i >= len(v.items) {
			return nil, position{}
		}
		return v.items[i], v.items[i].position
	}
	k, item := v.find(name)
	return item, k.position
}

// cutStep takes the first step off a path. Keys in brackets may hold dots.
func cutStep(path string) (step, rest string) {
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
