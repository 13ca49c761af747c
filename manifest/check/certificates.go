package check

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// certificateChecker checks Certificates and their issuers.
type certificateChecker struct {
	externalChecker
	usable map[decode.Identity]bool // the issuers that have been checked; false during the check
}

// checkManagedCertificates checks Certificates and the issuers that they use, and records the Secrets that they create.
// It returns all with the Certificates that annotations request.
func (c *checker) checkManagedCertificates(
	all []decode.Located, unparsed *decode.Unparsed,
) (withImplied []decode.Located, notes []object.Problem) {
	x := &certificateChecker{usable: map[decode.Identity]bool{}}
	x.externalChecker = externalChecker{checker: c, unparsed: unparsed, reported: map[object.Problem]bool{}}
	for _, resource := range []string{"certificates", "issuers", "clusterissuers"} {
		name := resource + "." + object.CertManagerVersion.Group
		_, isDefined := c.byIdentity[decode.Identity{Kind: "CustomResourceDefinition", Name: name}]
		x.lenient = x.lenient || isDefined
	}
	c.issued = map[decode.Identity]decode.Located{}
	var active []decode.Located
	for _, d := range all {
		if certificate, ok := d.Object.(*object.ManagedCertificate); ok && x.claimSecret(d, certificate) {
			active = append(active, d)
		}
	}
	for _, d := range active {
		if certificate := d.Object.(*object.ManagedCertificate); !x.canIssue(d, certificate) && x.lenient {
			delete(c.issued, secretOf(certificate)) // nothing rejects the Certificate, so references must fail
		}
	}
	return append(all, x.impliedCertificates(all)...), x.notes.notes()
}

func secretOf(c *object.ManagedCertificate) decode.Identity {
	return decode.Identity{Kind: "Secret", Namespace: c.Namespace, Name: c.Spec.SecretName}
}

func issuerOf(c *object.ManagedCertificate) decode.Identity {
	if c.IssuerNamespace() == "" {
		return decode.Identity{Kind: object.ClusterIssuerKind, Name: c.Spec.IssuerRef.Name}
	}
	return decode.Identity{Kind: object.IssuerKind, Namespace: c.Namespace, Name: c.Spec.IssuerRef.Name}
}

// isIssued reports whether a Certificate creates a Secret.
func (c *checker) isIssued(id decode.Identity) bool { return c.issued[id].Declaration != nil }

// claimSecret records the Secret of a Certificate. It returns false if nothing is issued for the Certificate.
func (x *certificateChecker) claimSecret(d decode.Located, c *object.ManagedCertificate) bool {
	id := secretOf(c)
	_, isDeclared := x.byIdentity[id]
	first, isTaken := x.issued[id]
	switch {
	case id.Name == "":
	case isDeclared || x.isFetched(id):
		const text = "is not issued, because the repository provides its Secret"
		x.notes.add(text, func() object.Problem { return d.ProblemAt(object.CodeNoEffect, d.Pos, "", text) })
	case !isTaken:
		x.issued[id] = d
		return true
	case first.ID != d.ID: // otherwise checkDuplicate reports it
		const text = "Secret %s already belongs to %s at %s"
		x.report(d.FieldProblem(object.CodeConflict, "spec.secretName", text, id, first.Title(), first.Location()))
	}
	return false
}

// canIssue reports whether a Certificate can be issued, and otherwise reports why not.
func (x *certificateChecker) canIssue(d decode.Located, c *object.ManagedCertificate) bool {
	id := issuerOf(c)
	found, declared := x.byIdentity[id]
	if !declared {
		if id.Name != "" && !x.unparsed.MayDeclare(id.Kind, id.Name) {
			const text = "the repository declares no usable %s %s: add it, or create the Secret with %s"
			x.reportUndeclared(id, d.FieldProblem(object.CodeUndeclaredReference, "spec.issuerRef.name", text,
				id.Kind, id, createCommand(secretOf(c), tlsFlags)))
		}
		return false
	}
	if acme := object.AsIssuer(found.Object).Spec.ACME; acme != nil {
		if field, why := acme.CannotIssue(c); why != "" {
			x.report(d.FieldProblem(object.CodeInvalidReference, field, "%s (%s) %s",
				found.Title(), found.Location(), why))
			return false
		}
	}
	return x.isUsable(found)
}

// isUsable reports whether an issuer has its Secrets, and otherwise reports why not.
func (x *certificateChecker) isUsable(d decode.Located) bool {
	if usable, checked := x.usable[d.ID]; checked {
		return usable
	}
	x.usable[d.ID] = false
	issuer, usable := object.AsIssuer(d.Object), true
	for _, ref := range issuer.Secrets() {
		id := decode.Identity{Kind: "Secret", Namespace: issuer.SecretNamespace(), Name: ref.Name}
		if usable = x.hasIssuerSecret(d, ref, id); !usable {
			break
		}
	}
	x.usable[d.ID] = usable
	return usable
}

func (x *certificateChecker) hasIssuerSecret(d decode.Located, ref object.IssuerSecret, id decode.Identity) bool {
	target, declared := x.byIdentity[id]
	invalid := func(format string, args ...any) {
		x.report(d.FieldProblem(object.CodeInvalidReference, ref.Field, format, args...))
	}
	switch creator := x.issued[id]; {
	case x.isFetched(id):
		return true
	case x.isIssued(id) && x.dependsOn(d.ID, creator):
		invalid("Secret %s needs this issuer (%s): give that Certificate a self-signed issuer", id, creator.Location())
	case x.isIssued(id) && !creator.Object.(*object.ManagedCertificate).Spec.IsCA:
		invalid("%s (%s) is not a CA: set spec.isCA", creator.Title(), creator.Location())
	case x.isIssued(id):
		return x.canIssue(creator, creator.Object.(*object.ManagedCertificate))
	case !declared && x.unparsed.MayDeclare(id.Kind, id.Name):
	case !declared:
		flags := literalFlags([]string{argument(ref.Key, "KEY")})
		if object.AsIssuer(d.Object).Spec.CA != nil {
			flags = tlsFlags
		}
		x.reportUndeclared(id, d.FieldProblem(object.CodeUndeclaredReference, ref.Field,
			"Secret %s is not declared in the repository: create it with %s", id, createCommand(id, flags)))
	case !hasKey(target.Object, decode.Reference{Kind: id.Kind, Name: id.Name, Key: ref.Key}):
		invalid("Secret %s (%s) has no key %s in its data", id, target.Location(), argument(ref.Key, "of this name"))
	default:
		return true
	}
	return false
}

// dependsOn reports whether the chain of CAs above a Certificate includes an issuer.
func (x *certificateChecker) dependsOn(issuer decode.Identity, certificate decode.Located) bool {
	for range object.MaxIssuerDepth {
		id := issuerOf(certificate.Object.(*object.ManagedCertificate))
		found, declared := x.byIdentity[id]
		if id == issuer || !declared || object.AsIssuer(found.Object).Spec.CA == nil {
			return id == issuer
		}
		above := object.AsIssuer(found.Object)
		certificate = x.issued[decode.Identity{
			Kind:      "Secret",
			Namespace: above.SecretNamespace(),
			Name:      above.Spec.CA.SecretName,
		}]
		if certificate.Declaration == nil {
			return false
		}
	}
	return true // a cycle further up, or too long a chain
}

// checkIssuedReference checks a reference of d to the Secret that a Certificate creates.
func (c *checker) checkIssuedReference(d decode.Located, ref decode.Reference, creator decode.Located) {
	certificate := creator.Object.(*object.ManagedCertificate)
	issuer, declared := c.byIdentity[issuerOf(certificate)]
	keys := map[string]bool{
		corev1.TLSCertKey:       true,
		corev1.TLSPrivateKeyKey: true,
		object.CAKey:            !declared || object.AsIssuer(issuer.Object).Spec.ACME == nil,
		object.CombinedPEMKey:   certificate.HasFormat(object.FormatCombinedPEM),
		object.DERKey:           certificate.HasFormat(object.FormatDER),
	}
	if ref.Pull || ref.Key != "" && !keys[ref.Key] {
		maps.DeleteFunc(keys, func(_ string, exists bool) bool { return !exists })
		c.add(d.ProblemAt(object.CodeInvalidReference, ref.Pos, ref.Field, "%s (%s) creates only the keys %s",
			creator.Title(), creator.Location(), strings.Join(slices.Sorted(maps.Keys(keys)), ", ")))
	}
}
