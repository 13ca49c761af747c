package kube

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/apis/admissionregistration"
	corevalidation "k8s.io/kubernetes/pkg/apis/core/validation"
)

// No webhook is ever called, so only names and addresses are checked.

func validateMutatingWebhooksCreate(c *admissionregistration.MutatingWebhookConfiguration) field.ErrorList {
	errs := validateMeta(&c.ObjectMeta)
	seen := map[string]bool{}
	for i := range c.Webhooks {
		errs = append(errs, validateWebhook(i, c.Webhooks[i].Name, &c.Webhooks[i].ClientConfig, seen)...)
	}
	return errs
}

func validateValidatingWebhooksCreate(c *admissionregistration.ValidatingWebhookConfiguration) field.ErrorList {
	errs := validateMeta(&c.ObjectMeta)
	seen := map[string]bool{}
	for i := range c.Webhooks {
		errs = append(errs, validateWebhook(i, c.Webhooks[i].Name, &c.Webhooks[i].ClientConfig, seen)...)
	}
	return errs
}

// validateWebhook checks webhook i of a configuration, and adds its name to seen.
func validateWebhook(
	i int, name string, client *admissionregistration.WebhookClientConfig, seen map[string]bool,
) field.ErrorList {
	at := field.NewPath("webhooks").Index(i)
	errs := validation.IsFullyQualifiedName(at.Child("name"), name)
	if name != "" && seen[name] {
		errs = append(errs, field.Duplicate(at.Child("name"), name))
	}
	seen[name] = true
	if (client.URL == nil) == (client.Service == nil) {
		errs = append(errs, field.Forbidden(at.Child("clientConfig"), "must have either url or service"))
	}
	return errs
}

// validateMeta checks the metadata of an object that has no namespace.
func validateMeta(meta *metav1.ObjectMeta) field.ErrorList {
	at := field.NewPath("metadata")
	errs := corevalidation.ValidateObjectMeta(meta, false, corevalidation.ValidatePodName, at)
	return append(errs, validateReservedKeys(at, meta.Labels, meta.Annotations)...)
}
