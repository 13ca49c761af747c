package kube

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kube-openapi/pkg/validation/strfmt"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
)

// This file checks values against a schema. The validator of kube-openapi is not used, because its work cannot be
// limited and its errors repeat the values.

func (c *checker) invalid(at *field.Path, format string, args ...any) {
	c.add(field.Invalid(at, nil, fmt.Sprintf(format, args...)))
}

// value checks a value and everything in it.
func (c *checker) value(at *field.Path, s *props, value any) {
	if !c.spend(valueSteps) || value == nil && s.Nullable {
		return
	}
	if want := wantedType(s, value); want != "" {
		c.invalid(at, "must be %s", want)
		return
	}
	switch value := value.(type) {
	case string:
		c.text(at, s, value)
	case int64:
		c.number(at, s, float64(value))
	case float64:
		c.number(at, s, value)
	case []any:
		c.list(at, s, value)
	case map[string]any:
		c.object(at, s, value)
	}
	c.enum(at, s, value)
	c.combinations(at, s, value)
}

// wantedType describes the type that a schema asks for. It returns "" if value has that type.
func wantedType(s *props, value any) string {
	has := typeOf(value)
	switch {
	case s.XIntOrString && has != "integer" && has != "string":
		return "a whole number or text"
	case s.Type == "" || s.Type == has || s.Type == "number" && has == "integer":
		return ""
	case s.Type == "string" && (has == "integer" || has == "number" || has == "boolean"):
		return "text: quote it"
	}
	return typeWords[s.Type]
}

var typeWords = map[string]string{
	"array": "a list", "boolean": "true or false", "integer": "a whole number",
	"number": "a number", "object": "an object", "string": "text",
}

func typeOf(value any) string {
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

func (c *checker) text(at *field.Path, s *props, text string) {
	c.spend(len(text) / valueSteps)
	c.count(at, utf8.RuneCountInString(text), s.MinLength, s.MaxLength, "characters")
	if s.Pattern != "" {
		p := c.pattern(s.Pattern)
		if p != nil && c.spend(len(text)*p.size/valueSteps) && !p.MatchString(text) {
			c.invalid(at, "must match the pattern %s", object.Shorten(s.Pattern))
		}
	}
	// As in Kubernetes, a format that is not known accepts everything.
	known := s.Format != "" && c.spend(len(s.Format)+len(text)) && strfmt.Default.ContainsName(s.Format)
	if known && !strfmt.Default.Validates(s.Format, text) {
		c.invalid(at, "must have the format %s", object.Shorten(s.Format))
	}
}

func (c *checker) count(at *field.Path, n int, least, most *int64, what string) {
	if least != nil && int64(n) < *least {
		c.invalid(at, "has too few %s: the minimum is %d", what, *least)
	}
	if most != nil && int64(n) > *most {
		c.invalid(at, "has too many %s: the maximum is %d", what, *most)
	}
}

func (c *checker) number(at *field.Path, s *props, n float64) {
	switch {
	case s.Minimum != nil && s.ExclusiveMinimum && n <= *s.Minimum:
		c.invalid(at, "must be greater than %.16g", *s.Minimum)
	case s.Minimum != nil && n < *s.Minimum:
		c.invalid(at, "must be at least %.16g", *s.Minimum)
	case s.Maximum != nil && s.ExclusiveMaximum && n >= *s.Maximum:
		c.invalid(at, "must be less than %.16g", *s.Maximum)
	case s.Maximum != nil && n > *s.Maximum:
		c.invalid(at, "must be at most %.16g", *s.Maximum)
	case s.Format == "int32" && (n < math.MinInt32 || n > math.MaxInt32):
		c.invalid(at, "must fit into 32 bits")
	}
	const rounding = 1e-9 // 0.3 is a multiple of 0.1
	if s.MultipleOf != nil && math.Abs(math.Remainder(n, *s.MultipleOf)) > *s.MultipleOf*rounding {
		c.invalid(at, "must be a multiple of %.16g", *s.MultipleOf)
	}
}

func (c *checker) list(at *field.Path, s *props, items []any) {
	c.count(at, len(items), s.MinItems, s.MaxItems, "items")
	unique := ptr.Deref(s.XListType, "atomic") != "atomic"
	seen := map[string]bool{}
	for i := 0; i < len(items) && c.spend(1+len(s.XListMapKeys)); i++ {
		if itemSchema(s) != nil {
			c.value(at.Index(i), itemSchema(s), items[i])
		}
		if !unique {
			continue
		}
		key := string(c.encode(listKey(s, items[i])))
		if seen[key] {
			c.add(field.Duplicate(at.Index(i), nil))
		}
		seen[key] = true
	}
}

// listKey returns the part of an item that must be unique in a list of type set or map.
func listKey(s *props, item any) any {
	fields, ok := item.(map[string]any)
	if !ok || len(s.XListMapKeys) == 0 {
		return item
	}
	key := make([]any, len(s.XListMapKeys))
	for i, name := range s.XListMapKeys {
		key[i] = fields[name]
	}
	return key
}

func (c *checker) object(at *field.Path, s *props, fields map[string]any) {
	required := s.Required
	if s.XEmbeddedResource {
		required = slices.Concat(required, []string{"apiVersion", "kind"})
	}
	if !c.spend(valueSteps * (len(required) + len(fields))) {
		return
	}
	c.count(at, len(fields), s.MinProperties, s.MaxProperties, "fields")
	for _, name := range required {
		if _, set := fields[name]; !set {
			c.add(field.Required(at.Child(name), ""))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		_, listed := s.Properties[name]
		below, path := fieldSchema(at, s, name)
		if below != nil && (listed || !s.XEmbeddedResource || !isHeader(name)) {
			c.value(path, below, fields[name])
		}
	}
}

func (c *checker) enum(at *field.Path, s *props, value any) {
	if len(s.Enum) == 0 {
		return
	}
	const shown = 10
	var members []string
	for i := 0; i < len(s.Enum) && !c.exhausted(); i++ {
		member := c.decode(s.Enum[i].Raw)
		if reflect.DeepEqual(asFloat(member), asFloat(value)) {
			return
		}
		if i < shown {
			members = append(members, object.Shorten(string(s.Enum[i].Raw)))
		}
	}
	if len(s.Enum) > shown {
		members = append(members, "…")
	}
	c.invalid(at, "must be one of %s", strings.Join(members, ", "))
}

// asFloat converts a whole number, so that 1 equals 1.0. It returns other values unchanged.
func asFloat(value any) any {
	if n, ok := value.(int64); ok {
		return float64(n)
	}
	return value
}

// combinations checks allOf, anyOf, oneOf and not.
func (c *checker) combinations(at *field.Path, s *props, value any) {
	for i := 0; i < len(s.AllOf) && !c.exhausted(); i++ {
		c.value(at, &s.AllOf[i], value)
	}
	if len(s.AnyOf) > 0 && c.fitting(s.AnyOf, value) == 0 {
		c.invalid(at, "must fit at least one of the alternatives in the schema's anyOf")
	}
	if n := c.fitting(s.OneOf, value); len(s.OneOf) > 0 && n != 1 {
		c.invalid(at, "must fit exactly one of the alternatives in the schema's oneOf, but fits %d", n)
	}
	if s.Not != nil && c.fitting([]props{*s.Not}, value) > 0 {
		c.invalid(at, "is excluded by the schema's not")
	}
}

// fitting returns how many of the schemas accept a value.
func (c *checker) fitting(schemas []props, value any) (n int) {
	before := c.errs
	for i := 0; i < len(schemas) && !c.exhausted(); i++ {
		c.errs = nil
		if c.value(nil, &schemas[i], value); len(c.errs) == 0 {
			n++
		}
	}
	c.errs = before
	return n
}
