package vpaapi

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

var scaledResources = []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory}

type validator struct{ *addon.Validator }

func validateVerticalAutoscaler(base *addon.Validator, obj addon.Object) {
	a := obj.(*VerticalPodAutoscaler)
	v, at := validator{base}, field.NewPath("spec")
	v.CheckName(at.Child("targetRef", "name"), a.Spec.TargetRef.Name, validation.IsDNS1123Subdomain)
	if !v.IsWorkload(a.TargetKind()) {
		const detail = "must name a workload with its apiVersion and kind, such as apps/v1 and Deployment"
		v.Add(field.Forbidden(at.Child("targetRef"), detail))
	}
	v.checkUpdatePolicy(at.Child("updatePolicy"), &a.Spec.UpdatePolicy)
	at = at.Child("resourcePolicy", "containerPolicies")
	if !v.Fits(at, len(a.Spec.ResourcePolicy.ContainerPolicies)) {
		return
	}
	seen := map[string]bool{}
	for i, p := range a.Spec.ResourcePolicy.ContainerPolicies {
		if seen[p.ContainerName] {
			v.Add(field.Duplicate(at.Index(i).Child("containerName"), p.ContainerName))
		}
		seen[p.ContainerName] = true
		v.checkContainerPolicy(at.Index(i), &p)
	}
}

func (v validator) checkUpdatePolicy(at *field.Path, p *PodUpdatePolicy) {
	checkPositive := func(name string, value *int32) {
		if value != nil && *value < 1 {
			v.Add(field.Invalid(at.Child(name), *value, "must be at least 1"))
		}
	}
	checkPositive("minReplicas", p.MinReplicas)
	checkPositive("evictAfterOOMSeconds", p.EvictAfterOOMSeconds)
	for i, r := range p.EvictionRequirements {
		at := at.Child("evictionRequirements").Index(i)
		v.Require(at.Child("changeRequirement"), r.ChangeRequirement)
		if len(r.Resources) == 0 {
			v.Add(field.Required(at.Child("resources"), "list cpu, memory or both"))
		}
	}
}

func (v validator) checkContainerPolicy(at *field.Path, p *ContainerResourcePolicy) {
	if p.ContainerName == "" {
		v.Add(field.Required(at.Child("containerName"), `name a container, or write "*" for all`))
	}
	v.checkBounds(at.Child("minAllowed"), p.MinAllowed)
	v.checkBounds(at.Child("maxAllowed"), p.MaxAllowed)
	for _, name := range scaledResources {
		if highest, ok := p.MaxAllowed[name]; ok && (highest.IsZero() || highest.Cmp(p.MinAllowed[name]) < 0) {
			const detail = "must be more than 0, and at least minAllowed"
			v.Add(field.Invalid(at.Child("maxAllowed").Key(string(name)), highest.String(), detail))
		}
	}
	if r := p.OOMBumpUpRatio; r != nil && (r.CmpInt64(1) < 0 || r.CmpInt64(100) > 0) {
		v.Add(field.Invalid(at.Child("oomBumpUpRatio"), r.String(), "must be between 1 and 100"))
	}
	if p.OOMMinBumpUp != nil {
		v.checkAmount(at.Child("oomMinBumpUp"), *p.OOMMinBumpUp)
	}
}

func (v validator) checkBounds(at *field.Path, bounds corev1.ResourceList) {
	for _, name := range slices.Sorted(maps.Keys(bounds)) {
		if !slices.Contains(scaledResources, name) {
			v.Add(field.Forbidden(at.Key(string(name)), "only cpu and memory are scaled: remove it"))
		}
		v.checkAmount(at.Key(string(name)), bounds[name])
	}
}

// checkAmount rejects an amount whose thousandths would not fit into 64 bits.
func (v validator) checkAmount(at *field.Path, amount resource.Quantity) {
	if amount.Sign() < 0 || amount.CmpInt64(1<<50) > 0 {
		v.Add(field.Invalid(at, amount.String(), "must be between 0 and 1Pi"))
	}
}
