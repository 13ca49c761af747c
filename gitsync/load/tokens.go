package load

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// tokenNotes returns a note for each Secret that waits for a service account's token. Kubernetes would fill it in.
func tokenNotes(all []located) (notes []object.Problem) {
	for _, d := range all {
		secret, ok := d.Object.(*corev1.Secret)
		if ok && secret.Type == corev1.SecretTypeServiceAccountToken && len(secret.Data) == 0 {
			const text = "stays empty: Pods get their service account's token automatically; " +
				"for a program outside the cluster, run `mainstay user create`"
			notes = append(notes, d.problem(d.at, "", text))
		}
	}
	return notes
}
