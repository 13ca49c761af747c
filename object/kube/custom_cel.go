package kube

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel/model"
	"k8s.io/apimachinery/pkg/util/validation/field"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"k8s.io/apiserver/pkg/cel/environment"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
)

// This file compiles the CEL rules of a definition (x-kubernetes-validations) with Kubernetes' own code.

const rulesKeyword = "x-kubernetes-validations"

// The work of rules is counted in the same steps as that of schemas, but has its own limit.
const (
	costSteps    = 10                                         // for one of Kubernetes' units of cost
	maxRuleSteps = celconfig.RuntimeCELCostBudget * costSteps // for one object or definition
	compileSteps = 16 << 10                                   // for a short rule, and again for its field
	typeSteps    = 256                                        // for declaring the type of one field

	// maxEstimate is Kubernetes' limit for the estimated cost of a rule. The actual cost is only known after each call,
	// which is too late for one that builds a huge list.
	maxEstimate = 10_000_000
	// maxComputedKeys limits the maps such as {x: x} in one rule. Each can double the size of a type.
	maxComputedKeys = 8
)

// RuleReport is the result of compiling the rules of a definition.
type RuleReport struct {
	Errs    field.ErrorList
	Skipped int // rules that need an old object, and so are never evaluated
	Steps   int // the work; see Schemas.Complete
}

// CheckRules compiles the rules of a definition that Validate accepts. It is not part of Validate because it is slow,
// and so that a rollback never depends on it.
func CheckRules(d *object.Definition) (report RuleReport) {
	if object.IsBuiltInGroup(d.Spec.Group) {
		return report
	}
	c := &checker{limit: maxRuleSteps}
	versions := field.NewPath("spec", "versions")
	for i, v := range d.Spec.Versions {
		root := *v.Schema.OpenAPIV3Schema
		root.XEmbeddedResource = true
		walkSchema(versions.Index(i).Child("schema", "openAPIV3Schema"), &root, func(at *field.Path, s *props) {
			if len(s.XValidations) > 0 && c.mayCompile(at.Child(rulesKeyword), s) {
				report.Skipped += c.checkRules(at.Child(rulesKeyword), s)
			}
		})
	}
	report.Errs, report.Steps = c.result(versions), min(c.steps, maxRuleSteps)
	return report
}

// mayCompile counts the work of compiling the rules of one field, and reports whether it is within the limits.
func (c *checker) mayCompile(at *field.Path, s *props) bool {
	if !c.spend(compileSteps) {
		return false
	}
	walkSchema(nil, s, func(*field.Path, *props) { c.spend(typeSteps) })
	for i, rule := range s.XValidations {
		c.spend(compileSteps + len(rule.Rule)*len(rule.Rule)/4) // checking types takes quadratic time
		if computedKeys(rule.Rule) > maxComputedKeys {
			const text = "builds more than %d maps with computed keys: split it"
			c.invalid(at.Index(i).Child("rule"), text, maxComputedKeys)
			return false
		}
	}
	return !c.exhausted()
}

var (
	mapping = regexp.MustCompile(`[mM]ap|transform`)
	// plainBrace matches an empty map, a map whose first key is plain text, and a count in a regular expression.
	plainBrace = regexp.MustCompile(`\{\s*([\d,]*\}|'[^'\\]*'\s*:|"[^"\\]*"\s*:)`)
)

// computedKeys returns at least the number of maps with computed keys in a rule, if a macro could nest their types.
func computedKeys(rule string) int {
	if !mapping.MatchString(rule) {
		return 0
	}
	return strings.Count(rule, "{") - len(plainBrace.FindAllStringIndex(rule, -1))
}

// checkRules reports the invalid rules of one field, and returns how many of the others are skipped.
func (c *checker) checkRules(at *field.Path, s *props) (skipped int) {
	compiled, err := compileRules(s)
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
			c.invalid(at.Child("fieldPath"), "must name a field below this one, such as .size")
		case needsOldObject(rule, &result):
			skipped++
		case result.MaxCost > maxEstimate:
			c.invalid(at.Child("rule"), "could take too much work: "+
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

// compilerText returns the first error of the compiler, which begins with its line and column in the rule.
func compilerText(detail string) string {
	detail, _, _ = strings.Cut(strings.TrimPrefix(detail, "compilation failed: ERROR: <input>:"), "\n")
	return clip(generatedType.ReplaceAllString(detail, "self"))
}

// clip returns a rule or a message as one line of limited length.
func clip(text string) string {
	const shown = 256
	runes := []rune(object.OneLine(text))
	if len(runes) > shown {
		return string(runes[:shown]) + "…"
	}
	return string(runes)
}

// compiledRules are the rules of one field.
type compiledRules struct {
	schema  *structural.Structural
	results []cel.CompilationResult // in the order of the rules
}

// compileRules leaves out each messageExpression, because its result could repeat an object's values.
func compileRules(s *props) (compiled *compiledRules, err error) {
	defer func() {
		if recover() != nil { // Kubernetes follows a fieldPath even into a map whose entries have no schema
			err = errors.New("check that each fieldPath names a field of the schema")
		}
	}()
	schema, err := structuralOf(s)
	if err != nil {
		return nil, err
	}
	self := model.SchemaDeclType(schema, s.XEmbeddedResource)
	if self == nil {
		return nil, errors.New("the field needs a type, and so do its items")
	}
	schema.XValidations = slices.Clone(schema.XValidations)
	for i := range schema.XValidations {
		schema.XValidations[i].MessageExpression = ""
	}
	functions := environment.MustBaseEnvSet(environment.DefaultCompatibilityVersion())
	results, err := cel.Compile(schema, self, celconfig.PerCallLimit, functions, cel.StoredExpressionsEnvLoader())
	if s.XEmbeddedResource {
		schema = model.WithTypeAndObjectMeta(schema)
	}
	return &compiledRules{schema, results}, err
}

func structuralOf(s *props) (*structural.Structural, error) {
	var converted apiextensions.JSONSchemaProps
	err := apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(s, &converted, nil)
	if err != nil {
		return nil, fmt.Errorf("convert the schema: %w", err)
	}
	return structural.NewStructural(&converted)
}
