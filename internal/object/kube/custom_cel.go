package kube

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	celgo "github.com/google/cel-go/cel"
	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel/model"
	"k8s.io/apimachinery/pkg/util/validation/field"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"k8s.io/apiserver/pkg/cel/environment"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// This file compiles the CEL rules of a definition (x-kubernetes-validations) with Kubernetes' own code.

const (
	rulesKeyword = "x-kubernetes-validations"
	// maxEstimate is Kubernetes' limit for the estimated cost of a rule.
	maxEstimate = 10_000_000
)

// Rules compiles and evaluates CEL rules. A rule can take any amount of time and memory, so use Rules only in a process
// that can safely be killed. It is not safe for concurrent use.
type Rules struct {
	// Starting is called before each rule is compiled or evaluated, with the field at which errors would be reported.
	Starting func(at *field.Path, rule string)

	compiled map[*apiextensionsv1.ValidationRule]*compiledRules // by the first rule of each field
}

// HasRules reports whether a definition has rules that need checking. The definition may be invalid.
func HasRules(d *object.Definition) (found bool) {
	if !object.IsBuiltInGroup(d.Spec.Group) {
		walkRules(d, func(*field.Path, *schemaProps) { found = true })
	}
	return found
}

// walkRules visits each field that has rules. at is the path of its rules in the definition.
func walkRules(d *object.Definition, visit func(at *field.Path, s *schemaProps)) {
	for i, v := range d.Spec.Versions {
		if v.Schema == nil || v.Schema.OpenAPIV3Schema == nil {
			continue
		}
		at := field.NewPath("spec", "versions").Index(i).Child("schema", "openAPIV3Schema")
		walkSchema(at, rootSchema(&v), func(at *field.Path, s *schemaProps) {
			if len(s.XValidations) > 0 {
				visit(at.Child(rulesKeyword), s)
			}
		})
	}
}

// rootSchema returns the schema of a whole object, which allows apiVersion, kind and metadata even if the definition
// omits them.
func rootSchema(v *apiextensionsv1.CustomResourceDefinitionVersion) *schemaProps {
	root := *v.Schema.OpenAPIV3Schema
	root.XEmbeddedResource = true
	return &root
}

// Compile returns the errors in the rules of a definition that Validate accepts. skipped is the number of transition
// rules, which need oldSelf and are never evaluated.
func (r *Rules) Compile(d *object.Definition) (errs field.ErrorList, skipped int) {
	var c schemaChecker
	walkRules(d, func(at *field.Path, s *schemaProps) { skipped += r.compileField(&c, at, s) })
	return c.errs, skipped
}

// compileField reports the invalid rules of one field, and returns how many valid rules are skipped.
func (r *Rules) compileField(c *schemaChecker, at *field.Path, s *schemaProps) (skipped int) {
	compiled, err := compileRules(s, func(rule string) {
		i := slices.IndexFunc(s.XValidations, func(v apiextensionsv1.ValidationRule) bool { return v.Rule == rule })
		r.Starting(at.Index(i).Child("rule"), truncateLine(rule))
	})
	if err != nil {
		c.invalid(at, "cannot be compiled: %v", err)
		return 0
	}
	for i, result := range compiled.results {
		rule, at := &s.XValidations[i], at.Index(i)
		switch {
		case result.Error != nil:
			c.invalid(at.Child("rule"), "is not a valid rule: %s", compilerText(result.Error.Detail))
		case result.Program == nil:
			c.add(field.Required(at.Child("rule"), ""))
		case rule.FieldPath != "" && result.NormalizedRuleFieldPath == "":
			c.invalid(at.Child("fieldPath"), "must refer to a child field, such as .size")
		case needsOldObject(rule, &result):
			skipped++
		case result.MaxCost > maxEstimate:
			c.invalid(at.Child("rule"), "estimated rule cost exceeds the budget: "+
				"simplify it, or set maxItems, maxProperties and maxLength for the fields that it reads")
		}
	}
	return skipped
}

// needsOldObject reports whether Kubernetes would skip a rule when it creates an object.
func needsOldObject(rule *apiextensionsv1.ValidationRule, result *cel.CompilationResult) bool {
	return result.UsesOldSelf && !ptr.Deref(rule.OptionalOldSelf, false)
}

// generatedType matches the name of self's type, which differs with each compilation.
var generatedType = regexp.MustCompile(`selfType\d+`)

// compilerText returns the compiler's first error. The text begins with the line and column in the rule.
func compilerText(detail string) string {
	detail, _, _ = strings.Cut(strings.TrimPrefix(detail, "compilation failed: ERROR: <input>:"), "\n")
	return truncateLine(generatedType.ReplaceAllString(detail, "self"))
}

// truncateLine returns a rule or a message as one line of limited length.
func truncateLine(text string) string {
	const maxRunes = 256
	runes := []rune(display.OneLine(text))
	if len(runes) > maxRunes {
		return string(runes[:maxRunes]) + "…"
	}
	return string(runes)
}

// compiledRules are the rules of one field.
type compiledRules struct {
	schema  *structural.Structural
	results []cel.CompilationResult // in the order of the rules
}

// notifyingEnvLoader calls starting before Kubernetes compiles a rule.
type notifyingEnvLoader struct {
	cel.EnvLoader
	starting func(rule string)
}

// RuleEnv implements cel.EnvLoader.
func (l notifyingEnvLoader) RuleEnv(envs *environment.EnvSet, rule string) *celgo.Env {
	l.starting(rule)
	return l.EnvLoader.RuleEnv(envs, rule)
}

// compileRules compiles the rules of one field. It omits each messageExpression, because its result could repeat
// an object's values.
func compileRules(s *schemaProps, starting func(rule string)) (compiled *compiledRules, err error) {
	defer func() {
		if recover() != nil { // Kubernetes panics if a fieldPath leads into a map whose entries have no schema
			err = errors.New("check that each fieldPath names a field of the schema")
		}
	}()
	schema, err := structuralOf(s)
	if err != nil {
		return nil, err
	}
	self := model.SchemaDeclType(schema, s.XEmbeddedResource)
	if self == nil {
		return nil, errors.New("the field and its items must have a type")
	}
	schema.XValidations = slices.Clone(schema.XValidations)
	for i := range schema.XValidations {
		schema.XValidations[i].MessageExpression = ""
	}
	functions, err := ruleFunctions()
	if err != nil {
		return nil, err
	}
	loader := notifyingEnvLoader{cel.StoredExpressionsEnvLoader(), starting}
	results, err := cel.Compile(schema, self, celconfig.PerCallLimit, functions, loader)
	if s.XEmbeddedResource {
		schema = model.WithTypeAndObjectMeta(schema)
	}
	return &compiledRules{schema, results}, err
}

func structuralOf(s *schemaProps) (*structural.Structural, error) {
	var converted apiextensions.JSONSchemaProps
	err := apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(s, &converted, nil)
	if err != nil {
		return nil, fmt.Errorf("convert the schema: %w", err)
	}
	return structural.NewStructural(&converted)
}
