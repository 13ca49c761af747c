package check

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
)

// tokenNotes returns a note for each empty Secret of type service-account-token. Kubernetes would fill in the token,
// but Mainstay does not.
func tokenNotes(c *manifest.Compilation) (notes []object.Problem) {
	for d, secret := range manifest.OfType[*corev1.Secret](c.All) {
		if secret.Type == corev1.SecretTypeServiceAccountToken && len(secret.Data) == 0 {
			const text = "stays empty: Pods get their service account's token automatically; " +
				"for a program outside the cluster, run `mainstay user create`"
			notes = append(notes, d.ProblemAt(object.CodeNoEffect, d.Pos, "", text))
		}
	}
	return notes
}
