package tables

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/state"
)

// CertificatesBySecret finds ManagedCertificates by the namespace/name of their Secret.
var CertificatesBySecret = state.NewIndex("secret", func(c *certapi.ManagedCertificate) []string {
	return []string{c.Namespace + "/" + c.Spec.SecretName}
})

// GetIssuer returns an Issuer, or the ClusterIssuer if key has no namespace. It returns nil if there is none.
func GetIssuer(r state.Reader, key state.Key) object.Object {
	kind := object.KindFor[*certapi.Issuer]()
	if key.Namespace == "" {
		kind = object.KindFor[*certapi.ClusterIssuer]()
	}
	issuer, _ := state.GetKind(r, kind, key)
	return issuer
}

// IssuerOf returns the issuer of a Certificate, or nil.
func IssuerOf(r state.Reader, c *certapi.ManagedCertificate) *certapi.Issuer {
	return certapi.AsIssuer(GetIssuer(r, state.Key{Namespace: c.IssuerNamespace(), Name: c.Spec.IssuerRef.Name}))
}

// CertificateOf returns the Certificate that creates a Secret, or nil.
func CertificateOf(r state.Reader, secret state.Key) *certapi.ManagedCertificate {
	return certificateOf(r, secret, certapi.MaxIssuerDepth)
}

func certificateOf(r state.Reader, secret state.Key, depth int) *certapi.ManagedCertificate {
	for c := range state.ListBy(r, CertificatesBySecret, secret.String()) {
		if depth > 0 && !IsSecretProvided(r, secret) && whyUnusable(r, c, depth) == "" {
			return c
		}
	}
	return nil
}

// IsSecretProvided reports whether the repository declares a Secret, or an ExternalSecret that creates it.
func IsSecretProvided(r state.Reader, secret state.Key) bool {
	return Source(r, object.KindFor[*corev1.Secret](), secret) != nil || ExternalSecretOf(r, secret) != nil
}

// WhyUnusable returns why a Certificate cannot be issued until a commit repairs it, or "". That passes the checks only
// in a repository that declares cert-manager's CustomResourceDefinitions. Nothing waits for such a Certificate.
func WhyUnusable(r state.Reader, c *certapi.ManagedCertificate) string {
	return whyUnusable(r, c, certapi.MaxIssuerDepth)
}

func whyUnusable(r state.Reader, c *certapi.ManagedCertificate, depth int) string {
	issuer := IssuerOf(r, c)
	if issuer == nil {
		return "its issuer does not exist, or is not supported"
	}
	if acme := issuer.Spec.ACME; acme != nil {
		if _, why := acme.CannotIssue(c); why != "" {
			return "its issuer " + why
		}
	}
	checked := ""
	for _, ref := range issuer.Secrets() {
		key := state.Key{Namespace: issuer.SecretNamespace(), Name: ref.Name}
		if ref.Name != checked && !IsSecretProvided(r, key) && certificateOf(r, key, depth-1) == nil {
			return "its issuer needs Secret " + key.String() + ", which the repository does not provide"
		}
		checked = ref.Name
	}
	return ""
}

// certificatePending returns why the Secret of a Certificate does not exist yet, or "".
func certificatePending(r state.Reader, secret state.Key) string {
	if _, exists := state.Get[*corev1.Secret](r, secret); exists {
		return ""
	}
	c := CertificateOf(r, secret)
	if c == nil {
		return ""
	}
	return "waiting for Certificate " + state.KeyOf(c).String() + ": " +
		cmp.Or(c.Issuing().Message, "it is being issued")
}
