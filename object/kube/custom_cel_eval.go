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
	"k8s.io/utils/ptr"
)

// This file evaluates CEL rules. Kubernetes' Validator is not used, because its errors repeat the values, and only a
// timeout limits its time. A commit must get the same verdict on every machine.

// evaluationSteps is the work of starting to evaluate a rule.
const evaluationSteps = 64

// ruleCache holds the compiled rules of each field, by the address of the first one.
type ruleCache map[*apiextensionsv1.ValidationRule]*compiledRules

// evaluator checks one object against the rules of its schema.
type evaluator struct {
	checker
	compiled ruleCache
}

// hasRules reports whether a schema has rules at any depth.
func hasRules(s *props) (found bool) {
	walkSchema(nil, s, func(_ *field.Path, s *props) { found = found || len(s.XValidations) > 0 })
	return found
}

// walk evaluates the rules for a value and for everything in it. The value must fit its schema.
func (e *evaluator) walk(at *field.Path, s *props, value any) {
	if s == nil || value == nil || e.exhausted() {
		return
	}
	if len(s.XValidations) > 0 {
		e.rules(at, s, value)
	}
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			e.walk(at.Index(i), itemSchema(s), item)
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			if _, listed := s.Properties[name]; listed || !s.XEmbeddedResource || !isHeader(name) {
				below, path := fieldSchema(at, s, name)
				e.walk(path, below, value[name])
			}
		}
	}
}

// rules evaluates the rules of one field. CheckRules has counted the work of compiling them.
func (e *evaluator) rules(at *field.Path, s *props, value any) {
	compiled := e.compiled[&s.XValidations[0]]
	if compiled == nil {
		var err error
		if compiled, err = compileRules(s); err != nil {
			panic("kube: the rules of a valid definition do not compile: " + err.Error())
		}
		e.compiled[&s.XValidations[0]] = compiled
	}
	self := cel.UnstructuredToVal(value, compiled.schema)
	for i := 0; i < len(compiled.results) && e.spend(evaluationSteps); i++ {
		if rule, result := &s.XValidations[i], &compiled.results[i]; !needsOldObject(rule, result) {
			e.rule(at, rule, result, self)
		}
	}
}

func (e *evaluator) rule(at *field.Path, rule *apiextensionsv1.ValidationRule, c *cel.CompilationResult, self ref.Val) {
	holds, details, err := c.Program.Eval(&variables{checker: &e.checker, self: self, length: len(rule.Rule)})
	e.spend(int(min(ptr.Deref(details.ActualCost(), 0), maxRuleSteps)) * costSteps)
	switch {
	case err != nil:
		e.invalid(at, "%s: %s", evaluationFailure(err), clip(rule.Rule))
	case holds != types.True:
		message := cmp.Or(clip(rule.Message), "breaks the rule "+clip(rule.Rule))
		e.invalid(below(at, c.NormalizedRuleFieldPath), "%s", message)
	}
}

// evaluationFailure describes an error without its text, which may contain values.
func evaluationFailure(err error) string {
	switch {
	case errors.As(err, new(interpreter.EvalCancelledError)):
		return "takes too much work to check with this rule"
	case strings.HasPrefix(err.Error(), "no such key"):
		return "lacks a field or key that this rule reads"
	}
	return "has a value for which this rule cannot be evaluated"
}

// below returns the path that a rule's fieldPath leads to.
func below(at *field.Path, relative string) *field.Path {
	switch {
	case relative == "":
		return at
	case at != nil && relative[0] == '[':
		return field.NewPath(at.String() + relative)
	}
	return at.Child(relative)
}

// variables is what a rule sees during one evaluation. It also counts the work of loops.
type variables struct {
	checker    *checker
	self       ref.Val
	length     int // of the rule
	iterations int
}

// ResolveName implements interpreter.Activation.
func (v *variables) ResolveName(name string) (any, bool) {
	switch name {
	case cel.ScopedVarName:
		return v.self, true
	case cel.OldScopedVarName:
		return types.OptionalNone, true
	case "#interrupted": // asked after each iteration of a loop
		return !v.checker.spend(v.iterationSteps()), true
	}
	return nil, false
}

// iterationSteps returns the work of the next iteration that Kubernetes' cost leaves out. Constants are free there, and
// tracking the cost takes longer with each iteration.
func (v *variables) iterationSteps() int {
	const bytesPerStep, iterationsPerStep, shortRule = 8, 8, 256
	v.iterations++
	return v.length/bytesPerStep + v.iterations/iterationsPerStep*(1+v.length/shortRule)
}

// Parent implements interpreter.Activation.
func (v *variables) Parent() interpreter.Activation { return nil }
