// Package certmanager checks Certificates against their issuers, adds those that annotations request, and tells the
// loader which Secrets they create. Package certapi has the kinds. Start at Imply.
package certmanager

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// checker checks Certificates and their issuers.
type checker struct {
	*manifest.Objects
	report manifest.AddonReport
	usable map[decode.Identity]bool // the issuers that have been checked; false during the check
}

// Imply checks Certificates and the issuers that they use, and records the Secrets that they create. It adds the
// Certificates that annotations request.
func Imply(c *manifest.Compilation) {
	x := &checker{Objects: &c.Objects, usable: map[decode.Identity]bool{}}
	for _, kind := range []string{certapi.CertificateKind, certapi.IssuerKind, certapi.ClusterIssuerKind} {
		x.report.Lenient = x.report.Lenient || c.Defined[certapi.Tool.Version.WithKind(kind).GroupKind()]
	}
	var active []decode.Located
	for d, certificate := range manifest.OfType[*certapi.ManagedCertificate](c.All) {
		if x.claimSecret(d, certificate) {
			active = append(active, d)
		}
	}
	for d, certificate := range manifest.OfType[*certapi.ManagedCertificate](active) {
		if !x.canIssue(d, certificate) && x.report.Lenient {
			delete(c.Created, secretOf(certificate)) // nothing rejects the Certificate, so references must fail
		}
	}
	c.All = append(c.All, x.impliedCertificates(c.All)...)
	c.All = append(c.All, x.previewCertificate()...)
	x.report.CopyTo(&c.Report)
}

// Survey implements survey.Addon.
func Survey(s *survey.Surveyor) {
	for _, d := range s.Objects {
		if c, ok := d.Object.(*certapi.ManagedCertificate); ok {
			s.Exists[secretOf(c)] = true
		}
		if issuer := annotatedIssuer(d); issuer.Name != "" && s.Exists[issuer] {
			for name := range tlsHosts(d.Object) {
				s.Exists[manifest.SecretID(d.ID.Namespace, name)] = true
			}
		}
	}
}

func secretOf(c *certapi.ManagedCertificate) decode.Identity {
	return manifest.SecretID(c.Namespace, c.Spec.SecretName)
}

func issuerOf(c *certapi.ManagedCertificate) decode.Identity {
	if c.IssuerNamespace() == "" {
		return decode.Identity{Kind: certapi.ClusterIssuerKind, Name: c.Spec.IssuerRef.Name}
	}
	return decode.Identity{Kind: certapi.IssuerKind, Namespace: c.Namespace, Name: c.Spec.IssuerRef.Name}
}

// issuedBy returns the Certificate that creates a Secret. Its Declaration is nil if there is none.
func (x *checker) issuedBy(id decode.Identity) decode.Located {
	if secret := x.Created[id]; secret.IsCertificate {
		return secret.By
	}
	return decode.Located{}
}

// claimSecret records the Secret of a Certificate. It returns false if nothing is issued for the Certificate.
func (x *checker) claimSecret(d decode.Located, c *certapi.ManagedCertificate) bool {
	id := secretOf(c)
	first, isTaken := x.issuedBy(id), x.IsCreated(id)
	switch {
	case id.Name == "":
	case x.IsDeclared(id) || x.IsFetched(id):
		const text = "is not issued, because the repository provides its Secret"
		x.report.Notes.Add(text, func() object.Problem { return d.ProblemAt(object.CodeNoEffect, d.Pos, "", text) })
	case !isTaken:
		x.Created[id] = x.createdSecret(d)
		return true
	case first.ID != d.ID: // otherwise it is a duplicate, which has been reported
		const text = "Secret %s already belongs to %s at %s"
		x.report.Add(d.FieldProblem(object.CodeConflict, "spec.secretName", text, id, first.Name(), first.Location()))
	}
	return false
}

// canIssue reports whether a Certificate can be issued, and otherwise reports why not.
func (x *checker) canIssue(d decode.Located, c *certapi.ManagedCertificate) bool {
	id := issuerOf(c)
	found, declared := x.ByID[id]
	if !declared {
		if id.Name != "" && !x.Unparsed.MayDeclare(id.Kind, id.Name) {
			const text = "the repository declares no usable %s %s: add it, or create the Secret with %s"
			x.report.Add(manifest.Undeclared(id,
				d.FieldProblem(object.CodeUndeclaredReference, "spec.issuerRef.name", text,
					id.Kind, id, manifest.CreateCommand(secretOf(c), manifest.TLSFlags))))
		}
		return false
	}
	if acme := certapi.AsIssuer(found.Object).Spec.ACME; acme != nil {
		if field, why := acme.CannotIssue(c); why != "" {
			x.report.Add(d.FieldProblem(object.CodeInvalidReference, field, "%s (%s) %s",
				found.Name(), found.Location(), why))
			return false
		}
	}
	return x.isUsable(found)
}

// isUsable reports whether an issuer has its Secrets, and otherwise reports why not.
func (x *checker) isUsable(d decode.Located) bool {
	if usable, checked := x.usable[d.ID]; checked {
		return usable
	}
	x.usable[d.ID] = false
	issuer := certapi.AsIssuer(d.Object)
	x.usable[d.ID] = !slices.ContainsFunc(issuer.Secrets(), func(ref certapi.IssuerSecret) bool {
		return !x.hasIssuerSecret(d, ref, manifest.SecretID(issuer.SecretNamespace(), ref.Name))
	})
	return x.usable[d.ID]
}

func (x *checker) hasIssuerSecret(d decode.Located, ref certapi.IssuerSecret, id decode.Identity) bool {
	target, declared := x.ByID[id]
	invalid := func(format string, args ...any) {
		x.report.Add(d.FieldProblem(object.CodeInvalidReference, ref.Field, format, args...))
	}
	switch creator := x.issuedBy(id); {
	case x.IsFetched(id):
		return true
	case x.IsCreated(id) && x.dependsOn(d.ID, creator):
		invalid("Secret %s needs this issuer (%s): give that Certificate a self-signed issuer", id, creator.Location())
	case x.IsCreated(id) && !creator.Object.(*certapi.ManagedCertificate).Spec.IsCA:
		invalid("%s (%s) is not a CA: set spec.isCA", creator.Name(), creator.Location())
	case x.IsCreated(id):
		return x.canIssue(creator, creator.Object.(*certapi.ManagedCertificate))
	case !declared && x.Unparsed.MayDeclare(id.Kind, id.Name):
	case !declared:
		flags := manifest.LiteralFlags(ref.Key)
		if certapi.AsIssuer(d.Object).Spec.CA != nil {
			flags = manifest.TLSFlags
		}
		x.report.Add(manifest.MissingSecret(d, ref.Field, id, flags))
	case !manifest.HasKey(target.Object, decode.Reference{Kind: id.Kind, Name: id.Name, Key: ref.Key}):
		invalid("Secret %s (%s) has no key %s in its data", id, target.Location(),
			manifest.Argument(ref.Key, "of this name"))
	default:
		return true
	}
	return false
}

// dependsOn reports whether the chain of CAs above a Certificate includes an issuer.
func (x *checker) dependsOn(issuer decode.Identity, certificate decode.Located) bool {
	for range certapi.MaxIssuerDepth {
		id := issuerOf(certificate.Object.(*certapi.ManagedCertificate))
		found, declared := x.ByID[id]
		if id == issuer || !declared || certapi.AsIssuer(found.Object).Spec.CA == nil {
			return id == issuer
		}
		above := certapi.AsIssuer(found.Object)
		certificate = x.issuedBy(manifest.SecretID(above.SecretNamespace(), above.Spec.CA.SecretName))
		if certificate.Declaration == nil {
			return false
		}
	}
	return true // a cycle further up, or too long a chain
}

// createdSecret describes the Secret of a Certificate.
func (x *checker) createdSecret(d decode.Located) manifest.CreatedSecret {
	certificate := d.Object.(*certapi.ManagedCertificate)
	keys := []string{corev1.TLSCertKey, corev1.TLSPrivateKeyKey}
	if issuer, declared := x.ByID[issuerOf(certificate)]; !declared ||
		certapi.AsIssuer(issuer.Object).Spec.ACME == nil {
		keys = append(keys, certapi.CAKey)
	}
	if certificate.HasFormat(certapi.FormatCombinedPEM) {
		keys = append(keys, certapi.CombinedPEMKey)
	}
	if certificate.HasFormat(certapi.FormatDER) {
		keys = append(keys, certapi.DERKey)
	}
	slices.Sort(keys)
	whyUnusable := func(ref decode.Reference) string {
		if ref.Pull || ref.Key != "" && !slices.Contains(keys, ref.Key) {
			return "only the keys " + strings.Join(keys, ", ")
		}
		return ""
	}
	return manifest.CreatedSecret{
		By:            d,
		IsCertificate: true,
		Keys:          keys,
		WhyUnusable:   whyUnusable,
	}
}
