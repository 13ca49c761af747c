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

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/jsontree"
)

// This file checks values against a schema. The validator of kube-openapi is not used, because its work cannot be
// limited and its errors repeat the values.

func (c *schemaChecker) invalid(at *field.Path, format string, args ...any) {
	c.add(field.Invalid(at, nil, fmt.Sprintf(format, args...)))
}

// checkValue checks a value and everything in it.
func (c *schemaChecker) checkValue(at *field.Path, s *schemaProps, value any) {
	if !c.charge(valueSteps) || value == nil && s.Nullable {
		return
	}
	if want := wantedType(s, value); want != "" {
		c.invalid(at, "must be %s", want)
		return
	}
	switch value := value.(type) {
	case string:
		c.checkString(at, s, value)
	case int64:
		c.checkNumber(at, s, float64(value))
	case float64:
		c.checkNumber(at, s, value)
	case []any:
		c.checkArray(at, s, value)
	case map[string]any:
		c.checkObject(at, s, value)
	}
	c.checkEnum(at, s, value)
	c.checkCombinations(at, s, value)
}

// wantedType describes the type that a schema requires. It returns "" if value has that type.
func wantedType(s *schemaProps, value any) string {
	actual := jsontree.TypeOf(value)
	switch {
	case s.XIntOrString && actual != "integer" && actual != "string":
		return "an integer or a string"
	case s.Type == "" || s.Type == actual || s.Type == "number" && actual == "integer":
		return ""
	case s.Type == "string" && (actual == "integer" || actual == "number" || actual == "boolean"):
		return "a string: quote it"
	}
	return typeNames[s.Type]
}

var typeNames = map[string]string{
	"array": "a list", "boolean": "true or false", "integer": "an integer",
	"number": "a number", "object": "an object", "string": "a string",
}

func (c *schemaChecker) checkString(at *field.Path, s *schemaProps, text string) {
	c.charge(len(text) / valueSteps)
	c.checkCount(at, utf8.RuneCountInString(text), s.MinLength, s.MaxLength, "characters")
	if s.Pattern != "" {
		p := c.pattern(s.Pattern)
		if p != nil && c.charge(len(text)*p.size/valueSteps) && !p.MatchString(text) {
			c.invalid(at, "must match the pattern %s", display.Shorten(s.Pattern))
		}
	}
	// As in Kubernetes, a format that is not known accepts everything.
	known := s.Format != "" && c.charge(len(s.Format)+len(text)) && strfmt.Default.ContainsName(s.Format)
	if known && !strfmt.Default.Validates(s.Format, text) {
		c.invalid(at, "must have the format %s", display.Shorten(s.Format))
	}
}

func (c *schemaChecker) checkCount(at *field.Path, n int, minimum, maximum *int64, unit string) {
	if minimum != nil && int64(n) < *minimum {
		c.invalid(at, "has too few %s: the minimum is %d", unit, *minimum)
	}
	if maximum != nil && int64(n) > *maximum {
		c.invalid(at, "has too many %s: the maximum is %d", unit, *maximum)
	}
}

func (c *schemaChecker) checkNumber(at *field.Path, s *schemaProps, n float64) {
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
		c.invalid(at, "must be a 32-bit integer")
	}
	const rounding = 1e-9 // 0.3 is a multiple of 0.1
	if s.MultipleOf != nil && math.Abs(math.Remainder(n, *s.MultipleOf)) > *s.MultipleOf*rounding {
		c.invalid(at, "must be a multiple of %.16g", *s.MultipleOf)
	}
}

func (c *schemaChecker) checkArray(at *field.Path, s *schemaProps, items []any) {
	c.checkCount(at, len(items), s.MinItems, s.MaxItems, "items")
	unique := ptr.Deref(s.XListType, "atomic") != "atomic"
	seen := map[string]bool{}
	for i := 0; i < len(items) && c.charge(1+len(s.XListMapKeys)); i++ {
		if itemSchema(s) != nil {
			c.checkValue(at.Index(i), itemSchema(s), items[i])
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
func listKey(s *schemaProps, item any) any {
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

func (c *schemaChecker) checkObject(at *field.Path, s *schemaProps, fields map[string]any) {
	required := s.Required
	if s.XEmbeddedResource {
		required = slices.Concat(required, []string{"apiVersion", "kind"})
	}
	if !c.charge(valueSteps * (len(required) + len(fields))) {
		return
	}
	c.checkCount(at, len(fields), s.MinProperties, s.MaxProperties, "fields")
	for _, name := range required {
		if _, set := fields[name]; !set {
			c.add(field.Required(at.Child(name), ""))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		_, listed := s.Properties[name]
		childSchema, path := fieldSchema(at, s, name)
		if childSchema != nil && (listed || !s.XEmbeddedResource || !isTypeOrObjectMeta(name)) {
			c.checkValue(path, childSchema, fields[name])
		}
	}
}

func (c *schemaChecker) checkEnum(at *field.Path, s *schemaProps, value any) {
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
			members = append(members, display.Shorten(string(s.Enum[i].Raw)))
		}
	}
	if len(s.Enum) > shown {
		members = append(members, "…")
	}
	c.invalid(at, "must be one of %s", strings.Join(members, ", "))
}

// asFloat converts an int64 to float64, so that 1 equals 1.0. It returns other values unchanged.
func asFloat(value any) any {
	if n, ok := value.(int64); ok {
		return float64(n)
	}
	return value
}

// checkCombinations checks allOf, anyOf, oneOf and not.
func (c *schemaChecker) checkCombinations(at *field.Path, s *schemaProps, value any) {
	for i := 0; i < len(s.AllOf) && !c.exhausted(); i++ {
		c.checkValue(at, &s.AllOf[i], value)
	}
	if len(s.AnyOf) > 0 && c.countMatches(s.AnyOf, value) == 0 {
		c.invalid(at, "must match at least one schema in anyOf")
	}
	if n := c.countMatches(s.OneOf, value); len(s.OneOf) > 0 && n != 1 {
		c.invalid(at, "must match exactly one schema in oneOf, but matches %d", n)
	}
	if s.Not != nil && c.countMatches([]schemaProps{*s.Not}, value) > 0 {
		c.invalid(at, `must not match the schema in "not"`)
	}
}

// countMatches returns how many of the schemas accept a value.
func (c *schemaChecker) countMatches(schemas []schemaProps, value any) (n int) {
	before := c.errs
	for i := 0; i < len(schemas) && !c.exhausted(); i++ {
		c.errs = nil
		if c.checkValue(nil, &schemas[i], value); len(c.errs) == 0 {
			n++
		}
	}
	c.errs = before
	return n
}
