package decode

import (
	"encoding/json"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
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
	text, _ := json.Marshal(map[string]any{ // it holds only text and numbers
		"apiVersion": object.CertManagerVersion.String(),
		"kind":       object.CertificateKind,
		"metadata":   metadata,
		"spec":       spec,
	})
	decoder := Decoder{file: d.File, madeOf: d.MadeOf}
	for _, v := range yamltree.ParseJSON(text, &decoder.Problems) {
		moveTo(v, d.Pos)
		decoder.declareBuiltIn(v)
	}
	if problems := decoder.Problems.Finish(); len(problems) > 0 {
		return Located{}, problems
	}
	decoder.declarations[0].Release = d.Release
	d.Declaration = &decoder.declarations[0]
	return d, nil
}

func moveTo(v *yamltree.Value, pos yamltree.Position) {
	v.Position = pos
	for i := range v.Keys {
		v.Keys[i].Position = pos
	}
	for _, item := range v.Items {
		moveTo(item, pos)
	}
}
