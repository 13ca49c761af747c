package kube

import (
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/apis/networking"
	networkingvalidation "k8s.io/kubernetes/pkg/apis/networking/validation"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// validateIngressCreate validates a new Ingress. Kubernetes omits "metadata." from the path of one error, so this
// function adds the prefix.
func validateIngressCreate(ing *networking.Ingress) field.ErrorList {
	errs := networkingvalidation.ValidateIngressCreate(ing)
	for _, err := range errs {
		if err.Field == "annotations."+traffic.IngressClassAnnotation {
			err.Field = field.NewPath("metadata", "annotations").Key(traffic.IngressClassAnnotation).String()
		}
	}
	return errs
}

// strictIngressClass rejects parameters for Mainstay's routers, and rejects any other controller for the built-in
// class.
func strictIngressClass(c *networkingv1.IngressClass) field.ErrorList {
	errs := strictMeta(c)
	switch spec := field.NewPath("spec"); {
	case c.Name == traffic.DefaultIngressClass && c.Spec.Controller != traffic.IngressRouter:
		errs = append(errs, field.Invalid(spec.Child("controller"), c.Spec.Controller,
			"the class "+c.Name+" is built in, with controller "+traffic.IngressRouter+": use another name"))
	case c.Spec.Controller == traffic.IngressRouter && c.Spec.Parameters != nil:
		errs = append(errs, field.Forbidden(spec.Child("parameters"),
			traffic.IngressRouter+" takes no parameters: set spec.router of the Cluster in mainstay.yaml"))
	}
	return errs
}
