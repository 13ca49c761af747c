// Package yamltree parses YAML and JSON into values that know their line and column. It reports mistakes in words that
// a user can act on, and never quotes text that may be a secret. Start at CheckText, then ParseYAML.
package yamltree

import (
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/apifield"
)

// Type is the type of a value in YAML or JSON.
type Type uint8

// The types of values.
const (
	Null Type = iota
	Bool
	Number
	String
	List
	Object
)

// String names the type in messages.
func (t Type) String() string {
	return [...]string{"nothing", "true or false", "a number", "text", "a list", "an object"}[t]
}

// Position is a place in a file. Line and column count from 1, columns in characters.
type Position struct{ Line, Column int }

// Start returns the position of the first character of a file.
func Start() Position { return Position{Line: 1, Column: 1} }

// Value is a value in YAML or JSON, with its position. Aliases share their values, so values form a graph without
// cycles, and a value must be copied before it is modified.
type Value struct {
	Type       Type
	IsBoolWord bool   // a bool that is written as yes, no, on, off, y or n
	IsReset    bool   // it has Compose's tag !reset
	IsOverride bool   // it has Compose's tag !override
	Text       string // scalars only: text without quotes, "true" or "false", or a number as it is written in the file
	// Encrypted is set if the value is or contains a placeholder. It is a digest that changes with the ciphertext.
	Encrypted *string
	Position
	Keys   []Key    // objects only, in the order of the file
	Items  []*Value // the items of a list, or the values of keys
	Size   int      // the size in bytes, with all aliases expanded
	height int      // levels of objects and lists, including this one
}

// Key is the name of a field or map entry, with its position.
type Key struct {
	Name string
	Position
}

// NewString returns a string value, as if it were written at a position.
func NewString(text string, pos Position) *Value {
	return &Value{Type: String, Text: text, Position: pos}
}

// Get returns the value of a key, nil if there is none.
func (v *Value) Get(name string) *Value {
	_, item := v.Find(name)
	return item
}

// Find returns a key and its value. The value is nil if the key is missing, or if v is nil or not an object.
func (v *Value) Find(name string) (Key, *Value) {
	if v == nil || v.Type != Object {
		return Key{}, nil
	}
	for i, k := range v.Keys {
		if k.Name == name {
			return k, v.Items[i]
		}
	}
	return Key{}, nil
}

// Set adds a key or replaces its value.
func (v *Value) Set(name string, item *Value) {
	for i, k := range v.Keys {
		if k.Name == name {
			v.Items[i] = item
			return
		}
	}
	v.Keys = append(v.Keys, Key{Name: name, Position: item.Position})
	v.Items = append(v.Items, item)
}

// Raw returns v as encoding/json would decode it, except that numbers stay text.
func (v *Value) Raw() any {
	switch v.Type {
	case Null:
		return nil
	case Bool:
		return v.Text == "true"
	case List:
		list := make([]any, len(v.Items))
		for i, item := range v.Items {
			list[i] = item.Raw()
		}
		return list
	case Object:
		object := make(map[string]any, len(v.Keys))
		for i, k := range v.Keys {
			object[k.Name] = v.Items[i].Raw()
		}
		return object
	}
	return v.Text
}

// AppendJSON appends v as JSON. Keys are sorted and null values are omitted, so equal content has equal bytes.
func (v *Value) AppendJSON(b []byte) []byte {
	switch v.Type {
	case Null:
		return append(b, "null"...)
	case Bool, Number:
		return append(b, v.Text...)
	case String:
		return appendQuoted(b, v.Text)
	case List:
		b = append(b, '[')
		for i, item := range v.Items {
			if i > 0 {
				b = append(b, ',')
			}
			b = item.AppendJSON(b)
		}
		return append(b, ']')
	}
	return v.appendObject(b)
}

func (v *Value) appendObject(b []byte) []byte {
	order := make([]int, 0, len(v.Keys))
	for i := range v.Keys {
		if v.Items[i].Type != Null {
			order = append(order, i)
		}
	}
	slices.SortFunc(order, func(i, j int) int { return strings.Compare(v.Keys[i].Name, v.Keys[j].Name) })
	b = append(b, '{')
	for n, i := range order {
		if n > 0 {
			b = append(b, ',')
		}
		b = appendQuoted(b, v.Keys[i].Name)
		b = append(b, ':')
		b = v.Items[i].AppendJSON(b)
	}
	return append(b, '}')
}

// AppendYAML appends v on one line. Unlike AppendJSON, it keeps the keys' order, and nulls, which delete fields in
// patches and in a chart's values. isPlain says which strings get no quotes, and may be nil.
func (v *Value) AppendYAML(b []byte, isPlain func(string) bool) []byte {
	brackets := "[]"
	switch v.Type {
	case Null, Bool, Number:
		return v.AppendJSON(b)
	case String:
		if isPlain != nil && isPlain(v.Text) {
			return append(b, v.Text...)
		}
		return strconv.AppendQuote(b, v.Text) // YAML has all of Go's escapes
	case Object:
		brackets = "{}"
	}
	b = append(b, brackets[0])
	for i, item := range v.Items {
		if i > 0 {
			b = append(b, ", "...)
		}
		if v.Type == Object {
			b = append(strconv.AppendQuote(append(b, "? "...), v.Keys[i].Name), ": "...)
		}
		b = item.AppendYAML(b, isPlain)
	}
	return append(b, brackets[1])
}

const hexDigits = "0123456789abcdef"

// appendQuoted appends s as a JSON string. s must be valid UTF-8.
func appendQuoted(b []byte, s string) []byte {
	b = append(b, '"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c == '\n':
			b = append(b, '\\', 'n')
		case c < ' ' || c == 0x7f:
			b = append(b, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}

// Lookup returns the value of a field path such as spec.containers[0].resources.limits[cpu], and the position of its
// key or list item. If the document lacks the field, complete is false and the results are for the longest prefix of
// the path that exists.
func (v *Value) Lookup(path string) (value *Value, keyPos Position, complete bool) {
	value, keyPos = v, v.Position
	for path != "" {
		var step string
		step, path = apifield.CutStep(path)
		next, nextPos := value.child(step)
		if next == nil {
			return value, keyPos, false
		}
		value, keyPos = next, nextPos
	}
	return value, keyPos, true
}

// Follow is like Lookup for a path of keys and indexes. depth is the length of its longest prefix that exists.
func (v *Value) Follow(path []string) (value *Value, keyPos Position, depth int) {
	value, keyPos = v, v.Position
	for depth, step := range path {
		next, nextPos := value.child(step)
		if next == nil {
			return value, keyPos, depth
		}
		value, keyPos = next, nextPos
	}
	return value, keyPos, len(path)
}

// Step returns the key or the index of item i.
func (v *Value) Step(i int) string {
	if v.Type == Object {
		return v.Keys[i].Name
	}
	return strconv.Itoa(i)
}

// All yields v and all values in it, with their paths. A path is valid only until the next one is yielded.
func (v *Value) All(yield func([]string, *Value) bool) { v.walk(nil, yield) }

func (v *Value) walk(path []string, yield func([]string, *Value) bool) bool {
	goesOn := yield(path, v)
	for i := 0; goesOn && i < len(v.Items); i++ {
		goesOn = v.Items[i].walk(append(path, v.Step(i)), yield)
	}
	return goesOn
}

// child returns the field, map entry or list item with this name, and its position. The value is nil if there is none.
func (v *Value) child(name string) (*Value, Position) {
	if v.Type == List {
		i, err := strconv.Atoi(name)
		if err != nil || i < 0 || i >= len(v.Items) {
			return nil, Position{}
		}
		return v.Items[i], v.Items[i].Position
	}
	k, item := v.Find(name)
	return item, k.Position
}

// Without returns a copy of v that lacks the fields with these paths. path is the field path of v itself.
func (v *Value) Without(fields map[string]bool, path string) *Value {
	c := *v
	c.Keys = nil
	c.Items = nil
	for i, item := range v.Items {
		if v.Type == List {
			c.Items = append(c.Items, item.Without(fields, path+"["+strconv.Itoa(i)+"]"))
			continue
		}
		field := strings.TrimPrefix(path+"."+v.Keys[i].Name, ".")
		entry := path + "[" + v.Keys[i].Name + "]" // the same field, if v is a map
		if !fields[field] && !fields[entry] {
			c.Keys = append(c.Keys, v.Keys[i])
			c.Items = append(c.Items, item.Without(fields, field))
		}
	}
	return &c
}

// IsEmptyObject reports whether v is {}.
func (v *Value) IsEmptyObject() bool { return v != nil && v.Type == Object && len(v.Keys) == 0 }

// StringOf returns the text of v, or "" if v is nil or not text.
func StringOf(v *Value) string {
	if v == nil || v.Type != String {
		return ""
	}
	return v.Text
}

// ListField returns the items of a list field, or nil if the field is missing.
func ListField(v *Value, field string) []*Value {
	if list := v.Get(field); list != nil {
		return list.Items
	}
	return nil
}

// Weight returns the bytes of all text in v, plus perValue for each value. Unlike Size, it follows edits. v may be nil.
func (v *Value) Weight(perValue int) int64 {
	if v == nil {
		return 0
	}
	weight := int64(perValue + len(v.Text))
	for _, key := range v.Keys {
		weight += int64(len(key.Name))
	}
	for _, item := range v.Items {
		weight += item.Weight(perValue)
	}
	return weight
}
