package kube

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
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

func podTemplateRow(r *row, t *corev1.PodTemplate) {
	names, images := containerCells(&t.Template)
	r.name()
	r.text("Containers", "The containers of the template.", names)
	r.text("Images", "Their images, in the same order.", images)
	r.text("Pod Labels", "The labels of the template.", labels.FormatLabels(t.Template.Labels))
}
