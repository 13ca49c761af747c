package decode

import (
	admissionv1 "k8s.io/api/admissionregistration/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// webhookNotes returns a note that an admission webhook configuration has no effect.
func webhookNotes(d Located) []object.Problem {
	switch d.Object.(type) {
	case *admissionv1.MutatingWebhookConfiguration:
		return []object.Problem{d.ProblemAt(object.CodeNoEffect, d.Pos, "",
			"has no effect: mutating webhooks are never called")}
	case *admissionv1.ValidatingWebhookConfiguration:
		return []object.Problem{d.ProblemAt(object.CodeNoEffect, d.Pos, "",
			"has no effect: validating webhooks are never called")}
	}
	return nil
}

// definitionNotes lists the parts of a CustomResourceDefinition that have no effect.
func definitionNotes(d Located) (notes []object.Problem) {
	crd, ok := d.Object.(*object.Definition)
	if !ok {
		return nil
	}
	if object.IsBuiltInGroup(crd.Spec.Group) {
		const text = "has no effect: Mainstay has its own kinds for the group %s, so you can remove it"
		return []object.Problem{d.ProblemAt(object.CodeNoEffect, d.Pos, "", text, crd.Spec.Group)}
	}
	if object.ConvertsByWebhook(crd) {
		const text = "conversion webhooks are never called, so only the storage version is served"
		notes = append(notes, d.ProblemAt(object.CodeNoEffect, d.Pos, "", text))
	}
	return notes
}
