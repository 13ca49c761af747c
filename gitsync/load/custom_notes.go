package load

import (
	admissionv1 "k8s.io/api/admissionregistration/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// webhookNotes says of an admission webhook that it has no effect.
func webhookNotes(d located) []object.Problem {
	switch d.Object.(type) {
	case *admissionv1.MutatingWebhookConfiguration:
		return []object.Problem{d.problem(d.at, "", "has no effect: no webhook will be asked to change objects")}
	case *admissionv1.ValidatingWebhookConfiguration:
		return []object.Problem{d.problem(d.at, "", "has no effect: no webhook will be asked to check objects")}
	}
	return nil
}

// definitionNotes lists the parts of a CustomResourceDefinition that have no effect.
func definitionNotes(d located) (notes []object.Problem) {
	crd, ok := d.Object.(*object.Definition)
	if !ok {
		return nil
	}
	if object.IsBuiltInGroup(crd.Spec.Group) {
		const text = "has no effect: Mainstay has its own kinds for the group %s, so you can remove it"
		return []object.Problem{d.problem(d.at, "", text, crd.Spec.Group)}
	}
	if object.ConvertsByWebhook(crd) {
		const text = "no conversion webhook will be asked, so only the storage version is served"
		notes = append(notes, d.problem(d.at, "", text))
	}
	return notes
}
