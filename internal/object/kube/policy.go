package kube

import (
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/apis/admissionregistration"
)

// This file validates admission policies, except for their expressions: see Policies. Kubernetes' own validation would
// link a client for every API group, and would compile expressions outside the child process.

var celIdentifier = regexp.MustCompile(`^[_a-zA-Z][_a-zA-Z0-9]*$`)

func validatePolicyCreate(p *admissionregistration.ValidatingAdmissionPolicy) field.ErrorList {
	errs, at, spec := validateMeta(&p.ObjectMeta), field.NewPath("spec"), &p.Spec
	if spec.MatchConstraints == nil || len(spec.MatchConstraints.ResourceRules) == 0 {
		errs = append(errs, field.Required(at.Child("matchConstraints", "resourceRules"), ""))
	}
	errs = append(errs, validateMatchResources(at.Child("matchConstraints"), spec.MatchConstraints)...)
	if len(spec.Validations)+len(spec.AuditAnnotations) == 0 {
		errs = append(errs, field.Required(at.Child("validations"), ""))
	}
	if kind := spec.ParamKind; kind != nil {
		if gv, err := schema.ParseGroupVersion(kind.APIVersion); err != nil || gv.Version == "" || kind.Kind == "" {
			errs = append(errs, field.Forbidden(at.Child("paramKind"), "must have a valid apiVersion and a kind"))
		}
	}
	seen := map[string]bool{}
	for i, v := range spec.Variables {
		at := at.Child("variables").Index(i).Child("name")
		if !celIdentifier.MatchString(v.Name) {
			errs = append(errs, field.Invalid(at, v.Name, "must be a valid CEL identifier"))
		} else if seen[v.Name] {
			errs = append(errs, field.Duplicate(at, v.Name))
		}
		seen[v.Name] = true
	}
	return errs
}

func validatePolicyBindingCreate(b *admissionregistration.ValidatingAdmissionPolicyBinding) field.ErrorList {
	errs, at, spec := validateMeta(&b.ObjectMeta), field.NewPath("spec"), &b.Spec
	if spec.PolicyName == "" {
		errs = append(errs, field.Required(at.Child("policyName"), ""))
	}
	if len(spec.ValidationActions) == 0 {
		errs = append(errs, field.Required(at.Child("validationActions"), "use [Deny], [Warn] or [Audit]"))
	}
	if slices.Contains(spec.ValidationActions, admissionregistration.Deny) &&
		slices.Contains(spec.ValidationActions, admissionregistration.Warn) {
		errs = append(errs, field.Forbidden(at.Child("validationActions"), "must not contain both Deny and Warn"))
	}
	if ref := spec.ParamRef; ref != nil {
		at := at.Child("paramRef")
		if (ref.Name == "") == (ref.Selector == nil) {
			errs = append(errs, field.Forbidden(at, "must have either name or selector"))
		}
		if ref.ParameterNotFoundAction == nil {
			errs = append(errs, field.Required(at.Child("parameterNotFoundAction"), "use Deny or Allow"))
		}
		errs = append(errs, validatePolicySelector(at.Child("selector"), ref.Selector)...)
	}
	return append(errs, validateMatchResources(at.Child("matchResources"), spec.MatchResources)...)
}

func validateMatchResources(at *field.Path, m *admissionregistration.MatchResources) field.ErrorList {
	if m == nil {
		return nil
	}
	return slices.Concat(
		validatePolicySelector(at.Child("namespaceSelector"), m.NamespaceSelector),
		validatePolicySelector(at.Child("objectSelector"), m.ObjectSelector),
		validateResourceRules(at.Child("resourceRules"), m.ResourceRules),
		validateResourceRules(at.Child("excludeResourceRules"), m.ExcludeResourceRules),
	)
}

func validatePolicySelector(at *field.Path, s *metav1.LabelSelector) field.ErrorList {
	return metavalidation.ValidateLabelSelector(s, metavalidation.LabelSelectorValidationOptions{}, at)
}

func validateResourceRules(at *field.Path, rules []admissionregistration.NamedRuleWithOperations) field.ErrorList {
	var errs field.ErrorList
	for i := range rules {
		r := &rules[i].RuleWithOperations
		require := func(name string, count int) {
			if count == 0 {
				errs = append(errs, field.Required(at.Index(i).Child(name), ""))
			}
		}
		require("apiGroups", len(r.APIGroups))
		require("apiVersions", len(r.APIVersions))
		require("operations", len(r.Operations))
		require("resources", len(r.Resources))
		for j, resource := range r.Resources {
			if resource == "" || resource != strings.ToLower(resource) {
				const text = "must be a resource in lower case and in the plural, such as deployments"
				errs = append(errs, field.Invalid(at.Index(i).Child("resources").Index(j), resource, text))
			}
		}
	}
	return errs
}
