package kube

import (
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/core"
	corevalidation "k8s.io/kubernetes/pkg/apis/core/validation"
)

func validatePodTemplateCreate(t *core.PodTemplate) field.ErrorList {
	return corevalidation.ValidatePodTemplate(t, pod.GetValidationOptionsFromPodTemplate(&t.Template, nil))
}

func validatePodTemplateUpdate(t, old *core.PodTemplate) field.ErrorList {
	opts := pod.GetValidationOptionsFromPodTemplate(&t.Template, &old.Template)
	return corevalidation.ValidatePodTemplateUpdate(t, old, opts)
}
