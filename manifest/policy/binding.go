package policy

import (
	"cmp"
	"slices"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// binding is a ValidatingAdmissionPolicyBinding with its policy and its parameters.
type binding struct {
	decode.Located
	spec       *admissionv1.ValidatingAdmissionPolicyBindingSpec
	policy     decode.Located
	policySpec *admissionv1.ValidatingAdmissionPolicySpec
	params     []decode.Located // what its paramRef selects, in any namespace
	matchers   [2]matcher       // of the policy, and of the binding
	ofServer   bool
}

// bindingsIn returns the bindings among objects. Their policies and parameters come from the same objects, so a
// repository cannot affect the bindings of a server.
func bindingsIn(objects []decode.Located) (bindings []*binding) {
	policies := map[string]decode.Located{}
	for _, d := range objects {
		switch o := d.Object.(type) {
		case *admissionv1.ValidatingAdmissionPolicy:
			policies[o.Name] = d
		case *admissionv1.ValidatingAdmissionPolicyBinding:
			bindings = append(bindings, &binding{Located: d, spec: &o.Spec})
		}
	}
	lacksPolicy := func(b *binding) bool { return policies[b.spec.PolicyName].Declaration == nil }
	bindings = slices.DeleteFunc(bindings, lacksPolicy)
	slices.SortFunc(bindings, func(a, b *binding) int { return strings.Compare(a.ID.Name, b.ID.Name) })
	for _, b := range bindings {
		b.policy = policies[b.spec.PolicyName]
		b.policySpec = &b.policy.Object.(*admissionv1.ValidatingAdmissionPolicy).Spec
		b.matchers = [2]matcher{newMatcher(b.policySpec.MatchConstraints), newMatcher(b.spec.MatchResources)}
		if b.usesParams() {
			b.params = selectParams(objects, b.policySpec.ParamKind, b.spec.ParamRef)
		}
	}
	return bindings
}

func (b *binding) usesParams() bool { return b.policySpec.ParamKind != nil && b.spec.ParamRef != nil }

// title names the binding's policy in messages.
func (b *binding) title() string {
	if b.ofServer {
		return "server policy " + b.spec.PolicyName
	}
	return "policy " + b.spec.PolicyName
}

func paramKindOf(kind *admissionv1.ParamKind) schema.GroupKind {
	return schema.FromAPIVersionAndKind(kind.APIVersion, kind.Kind).GroupKind()
}

func selectParams(objects []decode.Located, kind *admissionv1.ParamKind, ref *admissionv1.ParamRef) []decode.Located {
	var params []decode.Located
	want, selector := paramKindOf(kind), selectorOf(ref.Selector)
	for _, d := range objects {
		if d.Kind.Kind != want.Kind || d.Kind.Group != want.Group {
			continue
		}
		if cmp.Or(ref.Name, d.ID.Name) == d.ID.Name && cmp.Or(ref.Namespace, d.ID.Namespace) == d.ID.Namespace &&
			(selector.Empty() || selector.Matches(labels.Set(withoutEncrypted(d).GetLabels()))) {
			params = append(params, d)
		}
	}
	return params
}

// paramsFor returns the parameters for an object. Unless the paramRef names a namespace, the object's own is used.
func (b *binding) paramsFor(namespace string) (params []decode.Located) {
	for _, d := range b.params {
		if b.spec.ParamRef.Namespace != "" || d.ID.Namespace == "" || d.ID.Namespace == namespace {
			params = append(params, d)
		}
	}
	return params
}

// matcher is a MatchResources with parsed selectors.
type matcher struct {
	*admissionv1.MatchResources
	namespaces, objects labels.Selector
}

func newMatcher(m *admissionv1.MatchResources) matcher {
	m = cmp.Or(m, &admissionv1.MatchResources{})
	return matcher{m, selectorOf(m.NamespaceSelector), selectorOf(m.ObjectSelector)}
}

// selectorOf returns a selector that matches everything if s is nil. Validation rejects an invalid s.
func selectorOf(s *metav1.LabelSelector) labels.Selector {
	if selector, err := metav1.LabelSelectorAsSelector(s); s != nil && err == nil {
		return selector
	}
	return labels.Everything()
}

// matches reports whether a binding applies to a subject. namespace is nil for a cluster-scoped one.
func (b *binding) matches(s subject, namespace *corev1.Namespace) bool {
	if ns, ok := s.Object.(*corev1.Namespace); ok {
		namespace = ns
	}
	for _, m := range b.matchers {
		matches := func(rule admissionv1.NamedRuleWithOperations) bool { return m.ruleMatches(rule, s) }
		if len(m.ResourceRules) > 0 && !slices.ContainsFunc(m.ResourceRules, matches) ||
			slices.ContainsFunc(m.ExcludeResourceRules, matches) ||
			!m.objects.Matches(labels.Set(s.GetLabels())) ||
			namespace != nil && !m.namespaces.Matches(labels.Set(namespace.Labels)) {
			return false
		}
	}
	return true
}

func (m matcher) ruleMatches(rule admissionv1.NamedRuleWithOperations, s subject) bool {
	exact := m.MatchPolicy != nil && *m.MatchPolicy == admissionv1.Exact
	return coversKind(rule, s.kind, s.subresource) &&
		(!exact || includes(rule.APIVersions, s.kind.Version)) &&
		includes(rule.Operations, s.operation()) &&
		(len(rule.ResourceNames) == 0 || slices.Contains(rule.ResourceNames, s.GetName()))
}

// coversKind reports whether a rule names a kind, in any version and for any operation.
func coversKind(rule admissionv1.NamedRuleWithOperations, kind object.Kind, subresource string) bool {
	if scope := rule.Scope; scope != nil && *scope != admissionv1.AllScopes &&
		(*scope == admissionv1.NamespacedScope) != kind.Namespaced {
		return false
	}
	return includes(rule.APIGroups, kind.Group) && slices.ContainsFunc(rule.Resources, func(name string) bool {
		resource, sub, _ := strings.Cut(name, "/")
		return (resource == "*" || resource == kind.Resource) && (sub == "*" || sub == subresource)
	})
}

func includes[T ~string](list []T, item T) bool {
	return slices.Contains(list, "*") || slices.Contains(list, item)
}
