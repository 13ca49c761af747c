package kube

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/interpreter"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apimachinery/pkg/util/validation/field"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// This file evaluates CEL rules. It does not use Kubernetes' Validator, whose errors repeat the values. As in
// Kubernetes, a rule iterates over a map in random order, so a rule that depends on the order has no stable result.

// Rule evaluation is measured in the same steps as schema validation, but has its own limit.
const (
	costSteps       = 10                                         // for one unit of Kubernetes' cost
	evaluationSteps = 256                                        // for calling Starting and setting up a rule
	maxRuleSteps    = celconfig.RuntimeCELCostBudget * costSteps // for one object
)

// maxCompiled limits the number of fields whose compiled rules are cached, to bound memory use.
const maxCompiled = 1000

// Evaluate returns the rules that an object violates, and the work in steps. The definition must have passed Compile,
// and the object must have passed Schemas.Complete. The errors never contain values of obj.
func (r *Rules) Evaluate(d *object.Definition, obj *object.Custom) (errs field.ErrorList, steps int) {
	if r.compiled == nil || len(r.compiled) > maxCompiled {
		r.compiled = map[*apiextensionsv1.ValidationRule]*compiledRules{}
	}
	e := evaluator{schemaChecker{limit: maxRuleSteps}, r}
	for _, v := range d.Spec.Versions {
		if v.Name == obj.GroupVersionKind().Version {
			e.walk(nil, rootSchema(&v), obj.Content())
		}
	}
	return e.result(nil), e.steps
}

// evaluator checks one object against the rules of its schema.
type evaluator struct {
	schemaChecker
	*Rules
}

// walk evaluates the rules for a value and for everything in it. The value must fit its schema.
func (e *evaluator) walk(at *field.Path, s *schemaProps, value any) {
	if s == nil || value == nil || e.exhausted() {
		return
	}
	if len(s.XValidations) > 0 {
		e.evaluateRules(at, s, value)
	}
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			e.walk(at.Index(i), itemSchema(s), item)
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			if _, listed := s.Properties[name]; listed || !s.XEmbeddedResource || !isTypeOrObjectMeta(name) {
				childSchema, path := fieldSchema(at, s, name)
				e.walk(path, childSchema, value[name])
			}
		}
	}
}

// evaluateRules evaluates the rules of one field.
func (e *evaluator) evaluateRules(at *field.Path, s *schemaProps, value any) {
	compiled := e.compiled[&s.XValidations[0]]
	if compiled == nil {
		var err error
		if compiled, err = compileRules(s, func(rule string) { e.Starting(at, truncateLine(rule)) }); err != nil {
			panic("kube: the rules of a valid definition do not compile: " + err.Error())
		}
		e.compiled[&s.XValidations[0]] = compiled
	}
	self := cel.UnstructuredToVal(value, compiled.schema)
	for i := 0; i < len(compiled.results) && e.charge(evaluationSteps); i++ {
		if rule, result := &s.XValidations[i], &compiled.results[i]; !needsOldObject(rule, result) {
			e.evaluateRule(at, rule, result, self)
		}
	}
}

func (e *evaluator) evaluateRule(
	at *field.Path, rule *apiextensionsv1.ValidationRule, c *cel.CompilationResult, self ref.Val,
) {
	e.Starting(at, truncateLine(rule.Rule))
	result, details, err := c.Program.Eval(map[string]any{
		cel.ScopedVarName:    self,
		cel.OldScopedVarName: types.OptionalNone,
	})
	e.charge(int(min(ptr.Deref(details.ActualCost(), 0), maxRuleSteps)) * costSteps)
	switch {
	case err != nil:
		e.invalid(at, "%s: %s", evaluationFailure(err), truncateLine(rule.Rule))
	case result != types.True:
		message := cmp.Or(truncateLine(rule.Message), "failed rule: "+truncateLine(rule.Rule))
		e.invalid(ruleFieldPath(at, c.NormalizedRuleFieldPath), "%s", message)
	}
}

// evaluationFailure describes an error without its text, which may contain values.
func evaluationFailure(err error) string {
	switch {
	case errors.As(err, new(interpreter.EvalCancelledError)):
		return "exceeds the cost limit of this rule"
	case errors.Is(err, podspec.ErrQuantityRange):
		return "has a quantity that is out of range for this rule"
	case strings.HasPrefix(err.Error(), "no such key"):
		return "is missing a field or key that this rule reads"
	}
	return "has a value for which this rule cannot be evaluated"
}

// ruleFieldPath returns the path that a rule's fieldPath leads to.
func ruleFieldPath(at *field.Path, relative string) *field.Path {
	switch {
	case relative == "":
		return at
	case at != nil && relative[0] == '[':
		return field.NewPath(at.String() + relative)
	}
	return at.Child(relative)
}
