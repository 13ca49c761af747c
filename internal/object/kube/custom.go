package kube

import (
	"encoding/json"
	"maps"
	"regexp"
	"regexp/syntax"
	"slices"

	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// A schema can make a small object expensive to check, or make it large through defaults. So the work is counted in
// steps, each of which takes a few dozen nanoseconds or adds at most one byte.
const (
	maxSteps   = 8 << 20 // for one object or definition
	valueSteps = 8       // for visiting one value
	maxErrors  = 100     // for one object or definition
)

// Schemas checks custom objects against their schemas. It caches compiled patterns. The zero value is ready to use.
// It is not safe for concurrent use.
type Schemas struct {
	patterns map[string]*pattern
}

// pattern is a compiled regular expression, with the number of instructions in its program.
type pattern struct {
	*regexp.Regexp
	size int
}

// Complete sets the defaults of obj and validates it, except for CEL rules. The definition of k must have passed
// Validate. The errors never contain values of obj, which may be secret. steps is the amount of work done; it is the
// same whether or not the patterns were cached.
func (s *Schemas) Complete(k object.Kind, obj *object.Custom) (errs field.ErrorList, steps int) {
	if s.patterns == nil {
		s.patterns = map[string]*pattern{}
	}
	c := newChecker(s.patterns)
	meta := obj.ObjectMeta
	meta.Namespace = "" // the loader checks that the namespace is declared
	c.add(validateMeta(&meta)...)

	root := *k.DefinedVersion().Schema.OpenAPIV3Schema
	root.XEmbeddedResource = true
	root.Required = slices.DeleteFunc(slices.Clone(root.Required), func(name string) bool { return name == "status" })
	content := obj.Content()
	c.applyDefaults(nil, &root, content)
	c.checkValue(nil, &root, content)
	maps.DeleteFunc(content, func(name string, _ any) bool { return isTypeOrObjectMeta(name) })
	obj.Fields = c.encode(content)
	return c.result(nil), c.steps
}

func isTypeOrObjectMeta(name string) bool {
	return name == "apiVersion" || name == "kind" || name == "metadata"
}

// schemaChecker collects the errors of one object or definition.
type schemaChecker struct {
	errs     field.ErrorList
	steps    int
	limit    int
	patterns map[string]*pattern
	charged  map[string]bool // the patterns whose compilation has been counted
}

func newChecker(patterns map[string]*pattern) *schemaChecker {
	if patterns == nil {
		patterns = map[string]*pattern{}
	}
	return &schemaChecker{limit: maxSteps, patterns: patterns, charged: map[string]bool{}}
}

func (c *schemaChecker) add(errs ...*field.Error) {
	c.errs = append(c.errs, errs[:min(len(errs), maxErrors-len(c.errs))]...)
}

// charge counts steps, and reports whether the work may go on.
func (c *schemaChecker) charge(steps int) bool {
	c.steps += steps
	return !c.exhausted()
}

func (c *schemaChecker) exhausted() bool { return c.steps > c.limit }

// result returns the errors. If the checks were cut short, it returns one error that says so.
func (c *schemaChecker) result(at *field.Path) field.ErrorList {
	if !c.exhausted() {
		return c.errs
	}
	if at == nil {
		at = field.NewPath("kind")
	}
	return field.ErrorList{field.Forbidden(at, "is too expensive to validate: simplify the schema")}
}

// decode parses the JSON of a default or of an enum member.
func (c *schemaChecker) decode(text []byte) (value any) {
	if c.charge(valueSteps + 2*len(text)) {
		_ = utiljson.Unmarshal(text, &value) // a number that is out of range leaves nil, which fits no type
	}
	return value
}

// encode returns a value as JSON. Equal values have equal bytes.
func (c *schemaChecker) encode(value any) []byte {
	text, _ := json.Marshal(value) // cannot fail: value was decoded from JSON
	c.charge(valueSteps + len(text))
	return text
}

// pattern compiles a regular expression. It returns nil if the expression is invalid or the checker is exhausted.
func (c *schemaChecker) pattern(text string) *pattern {
	if !c.charge(len(text) / valueSteps) {
		return nil
	}
	p, known := c.patterns[text]
	if !known {
		p = compilePattern(text)
		c.patterns[text] = p
	}
	if p != nil && !c.charged[text] {
		c.charged[text] = true
		c.charge(p.size)
	}
	return p
}

func compilePattern(text string) *pattern {
	parsed, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return nil
	}
	compiled, err := regexp.Compile(text)
	if err != nil {
		return nil
	}
	return &pattern{compiled, len(program.Inst)}
}

// applyDefaults sets the defaults in a value, and reports the fields that its schema does not have.
func (c *schemaChecker) applyDefaults(at *field.Path, s *schemaProps, value any) {
	if !c.charge(valueSteps) {
		return
	}
	switch value := value.(type) {
	case []any:
		for i := 0; i < len(value) && itemSchema(s) != nil; i++ {
			if value[i] == nil && !itemSchema(s).Nullable && itemSchema(s).Default != nil {
				value[i] = c.decode(itemSchema(s).Default.Raw)
			}
			c.applyDefaults(at.Index(i), itemSchema(s), value[i])
		}
	case map[string]any:
		if s.Type == "object" || s.Type == "" {
			c.applyFieldDefaults(at, s, value)
		}
	}
}

func (c *schemaChecker) applyFieldDefaults(at *field.Path, s *schemaProps, fields map[string]any) {
	c.charge(len(s.Properties) + len(fields))
	for name, property := range s.Properties {
		if _, set := fields[name]; !set && property.Default != nil && c.charge(len(name)) {
			fields[name] = c.decode(property.Default.Raw)
		}
	}
	allowsUnknown := preservesUnknownFields(s) || s.AdditionalProperties != nil && s.AdditionalProperties.Allows
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		childSchema, path := fieldSchema(at, s, name)
		switch {
		case s.XEmbeddedResource && isTypeOrObjectMeta(name):
		case childSchema != nil:
			c.applyDefaults(path, childSchema, fields[name])
		case !allowsUnknown:
			c.unknownField(at, s, name)
		}
	}
}

// fieldSchema returns the schema and the path of a field of an object. The schema is nil if s does not define the
// field.
func fieldSchema(at *field.Path, s *schemaProps, name string) (*schemaProps, *field.Path) {
	if property, ok := s.Properties[name]; ok {
		return &property, at.Child(name)
	}
	return entrySchema(s), at.Key(name)
}

// UnknownField is the BadValue of an unknown-field error. The error's path omits the field's name, which may be secret:
// an unindented line of a password also parses as a field.
type UnknownField struct{ Name string }

func (c *schemaChecker) unknownField(at *field.Path, s *schemaProps, name string) {
	if len(c.errs) == maxErrors || !c.charge(valueSteps*len(s.Properties)) {
		return
	}
	detail := "unknown field: remove it, or add it to the schema"
	if best := display.Closest(name, slices.Sorted(maps.Keys(s.Properties))); best != "" {
		detail = "unknown field (did you mean " + display.Shorten(best) + "?)"
	}
	err := field.Forbidden(at, detail)
	err.BadValue = UnknownField{name}
	c.add(err)
}
