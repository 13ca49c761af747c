package kube

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

var (
	verticalAutoscalerValidators = validators{create: onCreate(validateVerticalAutoscaler)}

	verticalAutoscalerPrinter = newPrinter(verticalAutoscalerCells,
		nameColumn,
		stringColumn("Mode", "How Pods get the recommendation."),
		stringColumn("CPU", "The recommended CPU request of the first container."),
		stringColumn("Mem", "The recommended memory request of the first container."),
		stringColumn("Provided", "Whether there is a recommendation."),
		ageColumn,
		wide(stringColumn("Blocked", "Why a running Pod does not get the recommendation.")))
)

func verticalAutoscalerCells(a *object.VerticalPodAutoscaler) []any {
	target := func(name corev1.ResourceName) string {
		if all := a.Status.Recommendation.ContainerRecommendations; len(all) > 0 {
			if amount, ok := all[0].Target[name]; ok {
				return amount.String()
			}
		}
		return ""
	}
	messages, statuses := map[string]string{}, map[string]string{}
	for _, c := range a.Status.Conditions {
		messages[c.Type], statuses[c.Type] = c.Message, string(c.Status)
	}
	return []any{
		a.Name,
		a.Mode(),
		target(corev1.ResourceCPU),
		target(corev1.ResourceMemory),
		statuses[object.RecommendationProvided],
		age(a.CreationTimestamp),
		messages[object.UpdateBlocked],
	}
}

func validateVerticalAutoscaler(a *object.VerticalPodAutoscaler) field.ErrorList {
	v, at := newExternalValidator(a), field.NewPath("spec")
	v.checkName(at.Child("targetRef", "name"), a.Spec.TargetRef.Name, validation.IsDNS1123Subdomain)
	if _, ok := a.TargetKind(); !ok {
		const detail = "must name a workload with its apiVersion and kind, such as apps/v1 and Deployment"
		v.add(field.Forbidden(at.Child("targetRef"), detail))
	}
	v.checkUpdatePolicy(at.Child("updatePolicy"), &a.Spec.UpdatePolicy)
	at = at.Child("resourcePolicy", "containerPolicies")
	if !v.fits(at, len(a.Spec.ResourcePolicy.ContainerPolicies)) {
		return v.errs
	}
	seen := map[string]bool{}
	for i, p := range a.Spec.ResourcePolicy.ContainerPolicies {
		if seen[p.ContainerName] {
			v.add(field.Duplicate(at.Index(i).Child("containerName"), p.ContainerName))
		}
		seen[p.ContainerName] = true
		v.checkContainerPolicy(at.Index(i), &p)
	}
	return v.errs
}

func (v *externalValidator) checkUpdatePolicy(at *field.Path, p *object.PodUpdatePolicy) {
	checkPositive := func(name string, value *int32) {
		if value != nil && *value < 1 {
			v.add(field.Invalid(at.Child(name), *value, "must be at least 1"))
		}
	}
	checkPositive("minReplicas", p.MinReplicas)
	checkPositive("evictAfterOOMSeconds", p.EvictAfterOOMSeconds)
	for i, r := range p.EvictionRequirements {
		at := at.Child("evictionRequirements").Index(i)
		v.require(at.Child("changeRequirement"), r.ChangeRequirement)
		if len(r.Resources) == 0 {
			v.add(field.Required(at.Child("resources"), "list cpu, memory or both"))
		}
	}
}

func (v *externalValidator) checkContainerPolicy(at *field.Path, p *object.ContainerResourcePolicy) {
	if p.ContainerName == "" {
		v.add(field.Required(at.Child("containerName"), `name a container, or write "*" for all`))
	}
	v.checkBounds(at.Child("minAllowed"), p.MinAllowed)
	v.checkBounds(at.Child("maxAllowed"), p.MaxAllowed)
	for _, name := range object.ResizableResources() {
		if highest, ok := p.MaxAllowed[name]; ok && (highest.IsZero() || highest.Cmp(p.MinAllowed[name]) < 0) {
			const detail = "must be more than 0, and at least minAllowed"
			v.add(field.Invalid(at.Child("maxAllowed").Key(string(name)), highest.String(), detail))
		}
	}
	if r := p.OOMBumpUpRatio; r != nil && (r.CmpInt64(1) < 0 || r.CmpInt64(100) > 0) {
		v.add(field.Invalid(at.Child("oomBumpUpRatio"), r.String(), "must be between 1 and 100"))
	}
	if p.OOMMinBumpUp != nil {
		v.checkAmount(at.Child("oomMinBumpUp"), *p.OOMMinBumpUp)
	}
}

func (v *externalValidator) checkBounds(at *field.Path, bounds corev1.ResourceList) {
	for _, name := range slices.Sorted(maps.Keys(bounds)) {
		if !slices.Contains(object.ResizableResources(), name) {
			v.add(field.Forbidden(at.Key(string(name)), "only cpu and memory are scaled: remove it"))
		}
		v.checkAmount(at.Key(string(name)), bounds[name])
	}
}

// checkAmount rejects an amount whose thousandths would not fit into 64 bits.
func (v *externalValidator) checkAmount(at *field.Path, amount resource.Quantity) {
	if amount.Sign() < 0 || amount.CmpInt64(1<<50) > 0 {
		v.add(field.Invalid(at, amount.String(), "must be between 0 and 1Pi"))
	}
}
