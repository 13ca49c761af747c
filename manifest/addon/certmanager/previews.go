package certmanager

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// previewCertificate returns the wildcard Certificate for spec.previews, if a ClusterIssuer has a DNS provider for all
// its domains, and the repository does not provide the Secret.
func (x *checker) previewCertificate() []decode.Located {
	secret := manifest.SecretID(metav1.NamespaceSystem, object.PreviewCertificate)
	if len(x.Settings.Previews) == 0 || x.IsDeclared(secret) || x.IsCreated(secret) {
		return nil
	}
	var hosts, issuers []string
	for _, spec := range x.Settings.Previews {
		hosts = append(hosts, "*."+spec.Domain)
	}
	hosts = slices.Compact(slices.Sorted(slices.Values(hosts)))
	for _, d := range x.All {
		if d.ID.Kind != certapi.ClusterIssuerKind {
			continue
		}
		acme := certapi.AsIssuer(d.Object).Spec.ACME
		lacksSolver := func(host string) bool { return acme.SolverFor(&certapi.ManagedCertificate{}, host) == nil }
		if acme != nil && !slices.ContainsFunc(hosts, lacksSolver) {
			issuers = append(issuers, d.ID.Name)
		}
	}
	if len(issuers) == 0 {
		const text = "previews get no HTTPS: declare a ClusterIssuer with a dns01 solver for their domains"
		x.report.Notes.Add(text, func() object.Problem {
			return x.Cluster.FieldProblem(object.CodeInvalidCertificate, x.Settings.Previews.Field(0)+".domain", text)
		})
		return nil
	}
	metadata := map[string]any{"namespace": secret.Namespace, "name": secret.Name}
	certificate, problems := x.Cluster.Imply(object.KindFor[*certapi.ManagedCertificate](), metadata, map[string]any{
		"secretName": secret.Name,
		"dnsNames":   hosts,
		"issuerRef":  map[string]any{"kind": certapi.ClusterIssuerKind, "name": slices.Min(issuers)},
	})
	if len(problems) > 0 || x.IsDeclared(certificate.ID) { // validation reports an invalid domain
		return nil
	}
	if !x.canIssue(certificate, certificate.Object.(*certapi.ManagedCertificate)) {
		return nil
	}
	x.ByID[certificate.ID], x.Created[secret] = certificate, x.createdSecret(certificate)
	return []decode.Located{certificate}
}
