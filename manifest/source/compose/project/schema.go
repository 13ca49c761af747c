package project

import (
	"encoding/json"
	"maps"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	specification "github.com/compose-spec/compose-go/v2/schema"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// schema is the part of JSON Schema that the Compose specification uses. The validator of compose-go stops at the first
// mistake, has no positions, and repeats values.
type schema struct {
	Ref                   string             `json:"$ref"`
	Defs                  map[string]*schema `json:"$defs"`
	Type                  any                // a string, or a list of them
	Properties            map[string]*schema
	PatternProperties     map[string]*schema
	AdditionalProperties  *bool
	UnevaluatedProperties *bool
	Items                 *schema
	OneOf, AllOf          []*schema
	Required, Enum        []string
	Pattern               string
	Minimum, Maximum      *float64
}

// specSchema is the specification's schema, with its patterns and all names of keys.
type specSchema struct {
	*schema
	patterns map[string]*regexp.Regexp
	names    map[string]bool
}

var loadSchema = sync.OnceValue(func() *specSchema {
	spec := &specSchema{patterns: map[string]*regexp.Regexp{}, names: map[string]bool{}}
	if err := json.Unmarshal([]byte(specification.Schema), &spec.schema); err != nil {
		panic("the schema of compose-go has changed: " + err.Error())
	}
	spec.Properties[ExtensionKey] = schemaOf(reflect.TypeFor[Settings]())
	spec.Defs["service"].Properties[ExtensionKey] = schemaOf(reflect.TypeFor[ServiceSettings]())
	spec.compile(spec.schema)
	return spec
})

// compile resolves allOf, and collects the patterns and names in s.
func (spec *specSchema) compile(s *schema) {
	if s == nil {
		return
	}
	for _, part := range s.AllOf {
		part = spec.resolve(part)
		maps.Copy(s.Properties, part.Properties)
		s.Type, s.PatternProperties = part.Type, part.PatternProperties
	}
	for _, pattern := range append(slices.Collect(maps.Keys(s.PatternProperties)), s.Pattern) {
		if spec.patterns[pattern] == nil {
			spec.patterns[pattern] = regexp.MustCompile(pattern)
		}
	}
	for name := range s.Properties {
		spec.names[name] = true
	}
	for _, children := range []map[string]*schema{s.Defs, s.Properties, s.PatternProperties} {
		for _, child := range children {
			spec.compile(child)
		}
	}
	for _, child := range append(s.OneOf, s.Items) {
		spec.compile(child)
	}
}

func (spec *specSchema) resolve(s *schema) *schema {
	if name, ok := strings.CutPrefix(s.Ref, "#/$defs/"); ok {
		return spec.Defs[name]
	}
	return s
}

// schemaOf returns the schema of a type in x-mainstay. A list that decodes itself may also be a single item.
func schemaOf(t reflect.Type) *schema {
	switch t.Kind() {
	case reflect.Struct:
		s := &schema{Type: "object", Properties: map[string]*schema{}, AdditionalProperties: new(false)}
		for name, index := range apifield.Of(t).Index {
			s.Properties[name] = schemaOf(t.FieldByIndex(index).Type)
		}
		return s
	case reflect.Slice:
		list := &schema{Type: "array", Items: schemaOf(t.Elem())}
		if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
			return &schema{OneOf: []*schema{list.Items, list}}
		}
		return list
	case reflect.Pointer:
		return schemaOf(t.Elem())
	case reflect.Bool:
		return &schema{Type: "boolean"}
	case reflect.Int:
		return &schema{Type: "integer"}
	}
	return &schema{Type: "string"}
}

// choose returns the alternative of s that takes a value of n's type. If there is none, it returns the types.
func (spec *specSchema) choose(s *schema, n *node) (chosen *schema, types []string) {
	s = spec.resolve(s)
	for _, alternative := range s.OneOf {
		chosen, more := spec.choose(alternative, n)
		if chosen != nil {
			return chosen, nil
		}
		types = append(types, more...)
	}
	names, isList := s.Type.([]any)
	if !isList && s.Type != nil {
		names = []any{s.Type}
	}
	for _, name := range names {
		t := schemaTypes[name.(string)]
		if f, isFloat := n.scalar.(float64); t == n.kind() && (name != "integer" || !isFloat || f == math.Trunc(f)) {
			return s, nil
		}
		if name == "integer" {
			types = append(types, "a whole number")
		} else if t != yamltree.Null {
			types = append(types, t.String())
		}
	}
	if len(names)+len(s.OneOf) == 0 {
		return s, nil
	}
	return nil, types
}

var schemaTypes = map[string]yamltree.Type{
	"boolean": yamltree.Bool, "integer": yamltree.Number, "number": yamltree.Number, "string": yamltree.String,
	"array": yamltree.List, "object": yamltree.Object, "null": yamltree.Null,
}

// validator checks one document, and removes its invalid values.
type validator struct {
	*reader
	spec       *specSchema
	isOverride bool
}

// validate checks a document against the specification, and reports whether it is a project at all.
func (r *reader) validate(root *node, isOverride bool) bool {
	v := validator{r, loadSchema(), isOverride}
	return v.check(v.spec.schema, root, nil)
}

// check reports whether n may stay.
func (v validator) check(s *schema, n *node, key Key) bool {
	s, types := v.spec.choose(s, n)
	switch {
	case s == nil && (n.kind() == yamltree.Null && v.isOverride || key.matches("version")):
		return false
	case s == nil:
		hint := ""
		if n.scalar != nil && slices.Contains(types, yamltree.String.String()) {
			hint = ": quote it"
		}
		v.refuse(object.CodeInvalidValue, key, n, "must be %s, not %s%s", strings.Join(types, " or "), n.kind(), hint)
		return false
	case n.fields != nil:
		return v.checkObject(s, n, key)
	case n.items != nil && s.Items != nil:
		kept := []*node{}
		for i, item := range n.items {
			if v.check(s.Items, item, append(key, strconv.Itoa(i))) {
				kept = append(kept, item)
			}
		}
		n.items = kept
		return true
	}
	return v.checkScalar(s, n, key)
}

func (v validator) checkScalar(s *schema, n *node, key Key) bool {
	number, _ := strconv.ParseFloat(n.text(), 64)
	switch isNumber := n.kind() == yamltree.Number; {
	case s.Enum != nil && !slices.Contains(s.Enum, n.text()):
		v.refuse(object.CodeInvalidValue, key, n, "must be one of %s", strings.Join(s.Enum, ", "))
	case s.Pattern != "" && !v.spec.patterns[s.Pattern].MatchString(n.text()):
		v.refuse(object.CodeInvalidValue, key, n, "must match %s", s.Pattern)
	case isNumber && s.Minimum != nil && number < *s.Minimum:
		v.refuse(object.CodeInvalidValue, key, n, "must be at least %.0f", *s.Minimum)
	case isNumber && s.Maximum != nil && number > *s.Maximum:
		v.refuse(object.CodeInvalidValue, key, n, "must be at most %.0f", *s.Maximum)
	default:
		return true
	}
	return false
}

func (v validator) checkObject(s *schema, n *node, key Key) bool {
	before := len(v.problems)
	for _, name := range n.names() {
		field := s.Properties[name]
		for pattern, matching := range s.PatternProperties {
			if field == nil && v.spec.patterns[pattern].MatchString(name) && !isMisspelledExtension(key, name) {
				field = matching
			}
		}
		switch {
		case field != nil && v.check(field, n.fields[name], append(key, name)):
			continue
		case field == nil && s.AdditionalProperties == nil && s.UnevaluatedProperties == nil:
			continue
		case field == nil:
			v.refuse(object.CodeUnknownField, key, n.fields[name], "%s", v.unknownKey(s, name))
		}
		delete(n.fields, name)
	}
	for _, name := range s.Required {
		isPartial := len(key) > 2 && (key[2] == "depends_on" || key[2] == "ulimits") && v.isOverride
		if n.fields[name] != nil || isPartial {
			continue
		}
		if len(v.problems) == before && len(v.unset) == 0 { // otherwise it may have been left out
			v.refuse(object.CodeMissingField, key, n, "needs the key %s", name)
		}
		return false
	}
	return true
}

// unknownKey quotes a name only if it resembles a key: a badly indented password also parses as one.
func (v validator) unknownKey(s *schema, name string) string {
	switch best := display.Closest(name, slices.Sorted(maps.Keys(s.Properties))); {
	case len(s.Properties) == 0:
		return "this name may have only letters, digits, ., - and _"
	case best != "":
		return "unknown key " + strconv.Quote(display.Shorten(name)) + " (did you mean " + strconv.Quote(best) + "?)"
	case v.spec.names[name]:
		return "unknown key " + strconv.Quote(name) + ": check its indentation"
	}
	return "unknown key: check its spelling and indentation"
}
