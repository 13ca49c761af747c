package decode

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// otherCertManagerFields are fields of cert-manager that Mainstay's types lack.
var otherCertManagerFields = strings.Fields(`akamai auth azureDNS cloudDNS enableDurationFeature keystores
	literalSubject nameConstraints otherNames profile protocol signatureAlgorithm vault venafi webhook`)

// isCertManagerKind reports whether a kind is Certificate or an issuer.
func isCertManagerKind(gvk schema.GroupVersionKind) bool {
	kinds := []string{object.CertificateKind, object.IssuerKind, object.ClusterIssuerKind}
	return gvk.GroupVersion() == object.CertManagerVersion && slices.Contains(kinds, gvk.Kind)
}

// ImpliedCertificate returns the Certificate that the annotations of an Ingress or Gateway request, as if it were
// declared in the same place. It is named after its Secret.
func (d Located) ImpliedCertificate(namespace, secret string, spec map[string]any) (Located, []object.Problem) {
	metadata := map[string]any{"namespace": namespace, "name": secret}
	if labels := d.Object.GetLabels(); len(labels) > 0 { // solvers select by them
		metadata["labels"] = labels
	}
	return d.Imply(object.KindFor[*object.ManagedCertificate](), metadata, spec)
}
