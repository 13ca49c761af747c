package kube

import (
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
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

func daemonSetRow(r *row, d *appsv1.DaemonSet) {
	s := &d.Status
	r.name()
	r.integer("Desired", "Nodes that should run its Pod.", int64(s.DesiredNumberScheduled))
	r.integer("Current", "Eligible nodes that are running its Pod.", int64(s.CurrentNumberScheduled))
	r.integer("Ready", "Nodes on which its Pod is ready.", int64(s.NumberReady))
	r.integer("Up-to-date", "Nodes whose Pod has the newest template.", int64(s.UpdatedNumberScheduled))
	r.integer("Available", "Nodes on which its Pod has been ready for long enough.", int64(s.NumberAvailable))
	r.text("Node Selector", "The labels that a node must have.", labels.FormatLabels(d.Spec.Template.Spec.NodeSelector))
	r.age()
	r.containers(&d.Spec.Template)
	r.selector(metav1.FormatLabelSelector(d.Spec.Selector))
}
