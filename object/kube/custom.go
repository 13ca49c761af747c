package kube

import (
	"encoding/json"
	"maps"
	"regexp"
	"regexp/syntax"
	"slices"

	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/object"
)

// A schema can make a small object expensive to check, or large by its defaults. So the work is counted in steps, each
// of which takes a few dozen nanoseconds or adds at most one byte.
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

// Complete sets the defaults of obj and validates it, except for CEL rules. Validate must accept the definition of k.
// The errors never contain values of obj, which may be secret. steps measures the work, regardless of the cache.
func (s *Schemas) Complete(k object.Kind, obj *object.Custom) (errs field.ErrorList, steps int) {
	if s.patterns == nil {
		s.patterns = map[string]*pattern{}
	}
	c := newChecker(s.patterns)
	meta := obj.ObjectMeta
	meta.Namespace = "" // the loader checks that it is declared
	c.add(validateMeta(&meta)...)

	root := *k.DefinedVersion().Schema.OpenAPIV3Schema
	root.XEmbeddedResource = true
	root.Required = slices.DeleteFunc(slices.Clone(root.Required), func(name string) bool { return name == "status" })
	content := obj.Content()
	c.complete(nil, &root, content)
	c.value(nil, &root, content)
	maps.DeleteFunc(content, func(name string, _ any) bool { return isHeader(name) })
	obj.Fields = c.encode(content)
	return c.result(nil), c.steps
}

func isHeader(name string) bool { return name == "apiVersion" || name == "kind" || name == "metadata" }

// checker collects the errors of one object or definition.
type checker struct {
	errs     field.ErrorList
	steps    int
	limit    int
	patterns map[string]*pattern
	paid     map[string]bool // the patterns whose compilation has been counted
}

func newChecker(patterns map[string]*pattern) *checker {
	if patterns == nil {
		patterns = map[string]*pattern{}
	}
	return &checker{limit: maxSteps, patterns: patterns, paid: map[string]bool{}}
}

func (c *checker) add(errs ...*field.Error) {
	c.errs = append(c.errs, errs[:min(len(errs), maxErrors-len(c.errs))]...)
}

// spend counts steps, and reports whether the work may go on.
func (c *checker) spend(steps int) bool {
	c.steps += steps
	return !c.exhausted()
}

func (c *checker) exhausted() bool { return c.steps > c.limit }

// result returns the errors. If the checks were cut short, it returns one error that says so.
func (c *checker) result(at *field.Path) field.ErrorList {
	if !c.exhausted() {
		return c.errs
	}
	if at == nil {
		at = field.NewPath("kind")
	}
	return field.ErrorList{field.Forbidden(at, "takes too much work to check: simplify the schema")}
}

// decode returns the value of a default or of an enum's member.
func (c *checker) decode(text []byte) (value any) {
	if c.spend(valueSteps + 2*len(text)) {
		_ = utiljson.Unmarshal(text, &value) // a number that is out of range leaves nil, which fits no type
	}
	return value
}

// encode returns a value as JSON. Equal values have equal bytes.
func (c *checker) encode(value any) []byte {
	text, _ := json.Marshal(value) // it was decoded from JSON
	c.spend(valueSteps + len(text))
	return text
}

// pattern compiles a regular expression. It returns nil if the expression is invalid or the checker is exhausted.
func (c *checker) pattern(text string) *pattern {
	if !c.spend(len(text) / valueSteps) {
		return nil
	}
	p, known := c.patterns[text]
	if !known {
		p = compile(text)
		c.patterns[text] = p
	}
	if p != nil && !c.paid[text] {
		c.paid[text] = true
		c.spend(p.size)
	}
	return p
}

func compile(text string) *pattern {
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

// complete sets the defaults in a value, and reports the fields that its schema does not have.
func (c *checker) complete(at *field.Path, s *props, value any) {
	if !c.spend(valueSteps) {
		return
	}
	switch value := value.(type) {
	case []any:
		for i := 0; i < len(value) && itemSchema(s) != nil; i++ {
			if value[i] == nil && !itemSchema(s).Nullable && itemSchema(s).Default != nil {
				value[i] = c.decode(itemSchema(s).Default.Raw)
			}
			c.complete(at.Index(i), itemSchema(s), value[i])
		}
	case map[string]any:
		if s.Type == "object" || s.Type == "" {
			c.completeFields(at, s, value)
		}
	}
}

func (c *checker) completeFields(at *field.Path, s *props, fields map[string]any) {
	c.spend(len(s.Properties) + len(fields))
	for name, property := range s.Properties {
		if _, set := fields[name]; !set && property.Default != nil && c.spend(len(name)) {
			fields[name] = c.decode(property.Default.Raw)
		}
	}
	open := preserves(s) || s.AdditionalProperties != nil && s.AdditionalProperties.Allows
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		below, path := fieldSchema(at, s, name)
		switch {
		case s.XEmbeddedResource && isHeader(name):
		case below != nil:
			c.complete(path, below, fields[name])
		case !open:
			c.unknownField(at, s, name)
		}
	}
}

// fieldSchema returns the schema and the path of a field of an object. The schema is nil if s has none for it.
func fieldSchema(at *field.Path, s *props, name string) (*props, *field.Path) {
	if property, ok := s.Properties[name]; ok {
		return &property, at.Child(name)
	}
	return entrySchema(s), at.Key(name)
}

// UnknownField is the BadValue of the error for a field that a schema does not have. The error's path ends before it,
// because its name may not be shown: an unindented line of a password also parses as a field.
type UnknownField struct{ Name string }

func (c *checker) unknownField(at *field.Path, s *props, name string) {
	if len(c.errs) == maxErrors || !c.spend(valueSteps*len(s.Properties)) {
		return
	}
	detail := "unknown field: remove it, or add it to the schema"
	if best := object.Closest(name, slices.Sorted(maps.Keys(s.Properties))); best != "" {
		detail = "unknown field (did you mean " + object.Shorten(best) + "?)"
	}
	err := field.Forbidden(at, detail)
	err.BadValue = UnknownField{name}
	c.add(err)
}
