package policy

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// maxPolicyObjects limits the policies and bindings of a tree, since each binding is matched against every object.
const maxPolicyObjects = 1000

func isPolicyOrBinding(d decode.Located) bool {
	switch d.Object.(type) {
	case *admissionv1.ValidatingAdmissionPolicy, *admissionv1.ValidatingAdmissionPolicyBinding:
		return true
	}
	return false
}

// validatePolicies checks the admission policies and bindings of a tree, and reports whether they can be applied.
func (r *run) validatePolicies(ctx context.Context, t Tree) bool {
	var all []decode.Located
	for _, d := range t.Objects {
		if isPolicyOrBinding(d) {
			all = append(all, d)
		}
	}
	if len(all) > maxPolicyObjects {
		message := fmt.Sprintf("the tree declares more than %d admission policies and bindings", maxPolicyObjects)
		r.add(all[maxPolicyObjects], Violation{Code: object.CodeLimitExceeded, Message: message})
		return false
	}
	before := len(r.found)
	for _, d := range all {
		if len(d.Encrypted) > 0 {
			r.add(d,
				Violation{Code: object.CodeInvalidValue, Message: "must not be encrypted, so that lint can apply it"})
		} else if p, ok := d.Object.(*admissionv1.ValidatingAdmissionPolicy); ok {
			r.add(d, r.compile(ctx, d)...)
			r.add(d, unsupportedParts(&p.Spec)...)
		}
	}
	if len(all) > 0 && !t.Partial && !t.Invalid {
		r.checkBindings(all)
	}
	usable := !r.stopped && !slices.ContainsFunc(r.found[before:], func(f Problem) bool { return !f.IsNote })
	r.refuseTransitions(t, all) // the policies still apply if an upgrade has waived this
	return usable
}

// compile returns the errors in a policy's expressions.
func (r *run) compile(ctx context.Context, d decode.Located) []Violation {
	spec := &d.Object.(*admissionv1.ValidatingAdmissionPolicy).Spec
	return r.cached(digestOf([]byte("compile"), mustJSON(spec)), func() (remarks []Violation) {
		responses, err := r.process.run(ctx, request{}, []evaluation{{policy: spec}})
		if err != nil {
			return r.stop(ctx, err, "its expressions take too much time or memory to compile: simplify them")
		}
		for _, e := range responses[0].Errors {
			remarks = append(remarks, Violation{Code: object.CodeInvalidValue, Field: e.Field, Message: e.Message})
		}
		return remarks
	})
}

// checkBindings reports bindings without a policy, and notes what has no effect.
func (r *run) checkBindings(all []decode.Located) {
	used := map[*decode.Declaration]bool{}
	for _, b := range bindingsIn(r.objects) {
		used[b.Declaration], used[b.policy.Declaration] = true, true
		ref := b.spec.ParamRef
		switch {
		case ref != nil && !b.usesParams():
			r.add(b.Located, note(object.CodeNoEffect, "spec.paramRef", "is ignored: the policy has no paramKind"))
		case ref != nil && len(b.params) == 0 && !b.requiresParams():
			const text = "selects nothing, so the policy is not applied"
			r.add(b.Located, note(object.CodeNoEffect, "spec.paramRef", text))
		}
	}
	for _, d := range all {
		switch b, isBinding := d.Object.(*admissionv1.ValidatingAdmissionPolicyBinding); {
		case used[d.Declaration] || len(d.Encrypted) > 0:
		case isBinding:
			subject := "ValidatingAdmissionPolicy " + b.Spec.PolicyName
			r.add(d, Violation{
				Code:    object.CodeUndeclaredReference,
				Subject: subject,
				Field:   "spec.policyName",
				Message: display.Shorten(subject) + " is not declared in the repository: add it",
			})
		default:
			r.add(d, note(object.CodeNoEffect, "", "has no effect: add a ValidatingAdmissionPolicyBinding"))
		}
	}
}

func note(code object.ProblemCode, field, message string) Violation {
	return Violation{Code: code, Field: field, Message: message, IsNote: true}
}

var userInfo = regexp.MustCompile(`\brequest\.\??userInfo\b`)

// unsupportedParts returns notes on the parts of a policy that do not work as in Kubernetes.
func unsupportedParts(spec *admissionv1.ValidatingAdmissionPolicySpec) (notes []Violation) {
	add := func(field, message string) { notes = append(notes, note(object.CodeNoEffect, field, message)) }
	if m := spec.MatchConstraints; m != nil {
		for i, rule := range m.ResourceRules {
			if !canMatch(rule) {
				add(fmt.Sprintf("spec.matchConstraints.resourceRules[%d]", i),
					"never matches: every object of a commit counts as a CREATE, without subresources")
			}
		}
	}
	for _, e := range expressionsOf(spec) {
		if userInfo.MatchString(e.text) {
			add(e.field, "request.userInfo is "+commitUser+" for every commit, whoever wrote it")
		}
	}
	for i, v := range spec.Validations {
		if v.MessageExpression != "" {
			add(fmt.Sprintf("spec.validations[%d].messageExpression", i),
				"is not evaluated, because it could reveal values: message is shown instead")
		}
	}
	if len(spec.AuditAnnotations) > 0 {
		add("spec.auditAnnotations", "are not evaluated: use validations, and a binding with the action Audit")
	}
	return notes
}

type expression struct{ field, text string }

// expressionsOf returns the expressions of a policy that are evaluated.
func expressionsOf(spec *admissionv1.ValidatingAdmissionPolicySpec) (all []expression) {
	add := func(list string, i int, text string) {
		all = append(all, expression{field: fmt.Sprintf("spec.%s[%d].expression", list, i), text: text})
	}
	for i, v := range spec.MatchConditions {
		add("matchConditions", i, v.Expression)
	}
	for i, v := range spec.Variables {
		add("variables", i, v.Expression)
	}
	for i, v := range spec.Validations {
		add("validations", i, v.Expression)
	}
	return all
}

// coversObjects reports whether a rule covers whole objects, and not only subresources.
func coversObjects(rule admissionv1.NamedRuleWithOperations) bool {
	isWhole := func(name string) bool { return !strings.Contains(strings.TrimSuffix(name, "/*"), "/") }
	return slices.ContainsFunc(rule.Resources, isWhole)
}

// canMatch reports whether a rule covers objects, or debug containers.
func canMatch(rule admissionv1.NamedRuleWithOperations) bool {
	coversDebug := coversKind(rule, object.KindFor[*corev1.Pod](), debugSubresource)
	isConnect := slices.Equal(rule.Operations, []admissionv1.OperationType{admissionv1.Connect})
	return coversObjects(rule) && !isConnect || includes(rule.Operations, admissionv1.Update) && coversDebug
}
