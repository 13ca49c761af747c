package kube

import (
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/apps"
	appsvalidation "k8s.io/kubernetes/pkg/apis/apps/validation"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func validateDaemonSetCreate(d *apps.DaemonSet) field.ErrorList {
	return appsvalidation.ValidateDaemonSet(d, pod.GetValidationOptionsFromPodTemplate(&d.Spec.Template, nil))
}

func validateDaemonSetUpdate(d, old *apps.DaemonSet) field.ErrorList {
	opts := pod.GetValidationOptionsFromPodTemplate(&d.Spec.Template, &old.Spec.Template)
	// Kubernetes' validation expects the API server to count changes of the template. Mainstay has no such counter.
	previous := *old
	previous.Spec.Template = d.Spec.Template
	previous.Spec.TemplateGeneration = d.Spec.TemplateGeneration
	return appsvalidation.ValidateDaemonSetUpdate(d, &previous, opts)
}

// checkTemplateGeneration rejects a DaemonSet that Kubernetes cannot convert to its internal type, because an
// annotation does not parse.
func checkTemplateGeneration(obj object.Object) field.ErrorList {
	d, ok := obj.(*appsv1.DaemonSet)
	if !ok {
		return nil
	}
	value, set := d.Annotations[appsv1.DeprecatedTemplateGeneration]
	if _, err := strconv.ParseInt(value, 10, 64); !set || err == nil {
		return nil
	}
	at := field.NewPath("metadata", "annotations").Key(appsv1.DeprecatedTemplateGeneration)
	return field.ErrorList{field.Invalid(at, value, "must be an integer: remove this Kubernetes-managed annotation")}
}

func strictDaemonSet(d *appsv1.DaemonSet) field.ErrorList {
	return append(strictRollingMeta(d), strictTemplate(&d.Spec.Template)...)
}
