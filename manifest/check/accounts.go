package check

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// checkAccount reports a Pod spec whose ServiceAccount is not declared. It also reports a Pod spec that requests a
// token of the default account if that account disables tokens.
func checkAccount(c *manifest.Compilation, d decode.Located) {
	f := d.Admission.Account
	if f == nil {
		return
	}
	id := decode.Identity{Kind: decode.AccountKind, Namespace: d.ID.Namespace, Name: f.Name}
	if f.Name != podspec.DefaultAccount && c.IsMissing(id) {
		const text = "ServiceAccount %s is not declared in the repository: %s"
		c.RejectUndeclared(id, d.ProblemAt(object.CodeUndeclaredReference, f.Pos, f.Field, text, id,
			c.Advice(id, "add it, or remove this field")))
	}
	account := manifest.Find[*corev1.ServiceAccount](&c.Objects, id)
	if f.Name == podspec.DefaultAccount && account != nil && !ptr.Deref(account.AutomountServiceAccountToken, true) {
		const text = "ServiceAccount %s (%s) disables tokens, and Pods cannot override that " +
			"for the default account: give this Pod a ServiceAccount of its own"
		c.Reject(d.ProblemAt(object.CodeInvalidReference, f.Pos, f.Field, text, id, c.ByID[id].Location()))
	}
}
