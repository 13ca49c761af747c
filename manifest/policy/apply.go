package policy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// maxEvaluations limits the pairs of a binding and a parameter object that apply to one object.
const maxEvaluations = 2000

// bindings returns the server's bindings, followed by the repository's.
func (r *run) bindings() (all []*binding) {
	if r.Minimum != nil {
		all = bindingsIn(r.Minimum.objects)
	}
	for _, b := range all {
		b.ofServer = true
	}
	return append(all, bindingsIn(r.objects)...)
}

// applyPolicies applies the admission policies to objects. It evaluates an object again only if the object or another
// input has changed.
func (r *run) applyPolicies(ctx context.Context, objects []decode.Located) {
	bindings := r.bindings()
	if len(bindings) == 0 {
		return
	}
	defaults, inputs := r.inputs(bindings)
	byKind := map[schema.GroupKind][]*binding{}
	for _, d := range objects {
		relevant, known := byKind[d.Kind.GroupKind()]
		if !known {
			relevant = bindingsFor(d, bindings)
			byKind[d.Kind.GroupKind()] = relevant
		}
		if len(relevant) == 0 {
			continue
		}
		key := digestOf(inputs[""], inputs[d.ID.Namespace], contentOf(d))
		evaluate := func() []Violation { return r.evaluate(ctx, defaults.subjects(d), relevant) }
		r.add(d, r.cached(key, evaluate)...)
	}
}

// bindingsFor returns the bindings that may apply to objects of d's kind, or to what they create. As in Kubernetes,
// no policy applies to policies and bindings.
func bindingsFor(d decode.Located, all []*binding) []*binding {
	kinds := []object.Kind{d.Kind}
	if spec, _ := object.PodSpec(d.Object); spec != nil {
		kinds = append(kinds, createdKinds()...)
	}
	covers := func(rule admissionv1.NamedRuleWithOperations) bool {
		return slices.ContainsFunc(kinds, func(kind object.Kind) bool { return coversKind(rule, kind, "") })
	}
	return slices.DeleteFunc(slices.Clone(all), func(b *binding) bool {
		return isPolicyOrBinding(d) || !slices.ContainsFunc(b.matchers[0].ResourceRules, covers)
	})
}

// inputs returns the defaults for Pods, and digests of all inputs other than the object itself: one for each namespace,
// and one under "" for the shared inputs.
func (r *run) inputs(bindings []*binding) (defaults *podDefaults, digests map[string][]byte) {
	defaults = &podDefaults{blank: admission.Policy{Accounts: true}, other: admission.Policy{Accounts: true}}
	digests = map[string][]byte{}
	add := func(namespace string, parts ...[]byte) {
		sum := digestOf(append(parts, digests[namespace])...)
		digests[namespace] = sum[:]
	}
	for _, b := range bindings {
		add("", []byte(b.title()), contentOf(b.Located), contentOf(b.policy))
		for _, d := range b.params {
			if b.spec.ParamRef.Namespace == "" {
				add(d.ID.Namespace, []byte(b.title()), []byte(b.ID.Name), contentOf(d))
			} else {
				add("", contentOf(d))
			}
		}
	}
	for _, d := range r.objects {
		switch d.Object.(type) {
		case *corev1.Namespace:
			add(d.ID.Name, contentOf(d))
		case *corev1.ServiceAccount, *corev1.LimitRange, *schedulingv1.PriorityClass, *nodev1.RuntimeClass:
			defaults.add(d)
			add(d.ID.Namespace, contentOf(d))
		}
	}
	return defaults, digests
}

// evaluation is one run of a policy's expressions.
type evaluation struct {
	policy  *admissionv1.ValidatingAdmissionPolicySpec
	params  *decode.Declaration // nil if it has none
	binding *binding
}

// evaluate applies bindings to a declared object and to the objects that controllers would create for it. A policy that
// matches several of these reports each message once.
func (r *run) evaluate(ctx context.Context, subjects []subject, bindings []*binding) (remarks []Violation) {
	seen := map[Violation]bool{}
	for _, s := range subjects {
		for _, remark := range r.evaluateSubject(ctx, s, bindings) {
			cause := remark
			cause.Field = ""
			if !seen[cause] {
				seen[cause] = true
				remarks = append(remarks, remark)
			}
		}
		if r.stopped {
			break
		}
	}
	return remarks
}

func (r *run) evaluateSubject(ctx context.Context, s subject, bindings []*binding) []Violation {
	var namespace *corev1.Namespace
	if s.kind.Namespaced {
		namespace = r.namespace(s.GetNamespace())
	}
	evaluations, remarks := evaluationsFor(s, namespace, bindings)
	if len(evaluations) == 0 {
		return remarks
	}
	if len(evaluations) > maxEvaluations {
		const text = "is checked against more than %d parameter objects: narrow the bindings' paramRef"
		return r.stop(ctx, child.ErrLimitExceeded, fmt.Sprintf(text, maxEvaluations))
	}
	responses, err := r.process.run(ctx, request{
		Request:   s.request(),
		Object:    s.document(),
		OldObject: documentOf(s.old, s.kind, s.hidden),
		Namespace: namespace,
	}, evaluations)
	for i, response := range responses {
		b := evaluations[i].binding
		for _, failure := range response.Failures {
			if failure.TooExpensive { // each further object could cost as much
				return r.stop(ctx, child.ErrLimitExceeded, b.title()+": "+failure.Message)
			}
			remarks = append(remarks, b.remarkFor(s, failure))
		}
	}
	if err != nil {
		b := evaluations[len(responses)].binding
		return r.stop(ctx, err, b.title()+" takes too much time or memory: simplify it")
	}
	return remarks
}

// evaluationsFor returns the evaluations that a subject needs, and notes for the bindings that lack parameters.
func evaluationsFor(
	s subject, namespace *corev1.Namespace, bindings []*binding,
) (all []evaluation, missing []Violation) {
	for _, b := range bindings {
		if !b.matches(s, namespace) || len(all) > maxEvaluations {
			continue
		}
		if !b.usesParams() {
			all = append(all, evaluation{b.policySpec, nil, b})
			continue
		}
		params := b.paramsFor(s.GetNamespace())
		for _, d := range params {
			all = append(all, evaluation{b.policySpec, d.Declaration, b})
		}
		if len(params) == 0 && b.requiresParams() {
			const text = "binding %s finds no %s with parameters for this object: declare one"
			message := fmt.Sprintf(text, b.ID.Name, display.Shorten(b.policySpec.ParamKind.Kind))
			remark := b.remarkFor(s, kube.PolicyFailure{Message: message, IsError: true})
			remark.IsNote = b.ignoresErrors() // as in Kubernetes, validationActions do not apply
			missing = append(missing, remark)
		}
	}
	return all, missing
}

func (b *binding) requiresParams() bool {
	action := b.spec.ParamRef.ParameterNotFoundAction
	return action == nil || *action == admissionv1.DenyAction
}

func (b *binding) ignoresErrors() bool {
	return b.policySpec.FailurePolicy != nil && *b.policySpec.FailurePolicy == admissionv1.Ignore
}

func (b *binding) remarkFor(s subject, failure kube.PolicyFailure) Violation {
	remark := Violation{
		Code:    object.CodePolicyViolation,
		Subject: b.spec.PolicyName,
		Field:   s.field(failure.Field),
		Message: "fails " + b.title() + ": " + failure.Message,
		IsNote:  !slices.Contains(b.spec.ValidationActions, admissionv1.Deny),
	}
	if failure.IsError && b.ignoresErrors() {
		remark.Message, remark.IsNote = remark.Message+"; ignored because of its failurePolicy", true
	}
	return remark
}

// stop ends the evaluation of expressions. If a limit was exceeded, it returns a problem with the message.
func (r *run) stop(ctx context.Context, err error, message string) []Violation {
	r.stopped = true
	switch {
	case ctx.Err() != nil:
		r.err = context.Cause(ctx)
	case errors.Is(err, child.ErrLimitExceeded):
		return []Violation{{Code: object.CodeLimitExceeded, Message: message}}
	default:
		r.err = err
	}
	return nil
}
