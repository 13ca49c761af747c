package check

import (
	admissionv1 "k8s.io/api/admissionregistration/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// noteDefinition adds a note on a webhook configuration, or on what has no effect in a CustomResourceDefinition.
func noteDefinition(c *manifest.Compilation, d decode.Located) {
	note := func(format string, args ...any) { c.Note(d.ProblemAt(object.CodeNoEffect, d.Pos, "", format, args...)) }
	switch o := d.Object.(type) {
	case *admissionv1.MutatingWebhookConfiguration:
		note("has no effect: mutating webhooks are never called")
	case *admissionv1.ValidatingWebhookConfiguration:
		note("has no effect: validating webhooks are never called")
	case *object.Definition:
		if object.IsBuiltInGroup(o.Spec.Group) {
			note("has no effect: Mainstay has its own kinds for the group %s, so you can remove it", o.Spec.Group)
		} else if object.ConvertsByWebhook(o) {
			note("conversion webhooks are never called, so only the storage version is served")
		}
	}
}
