package certapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

// The kinds of issuers.
const (
	IssuerKind        = "Issuer"
	ClusterIssuerKind = "ClusterIssuer"
)

// ClusterIssuerNamespace holds the Secrets of ClusterIssuers.
const ClusterIssuerNamespace = "cert-manager"

// MaxIssuerDepth limits a chain of CA issuers whose Secrets come from Certificates.
const MaxIssuerDepth = 8

// Issuer signs the certificates of one namespace.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Issuer struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   IssuerSpec   `json:"spec"`
	Status IssuerStatus `json:"status,omitzero"`
}

// ClusterIssuer is an Issuer for all namespaces.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type ClusterIssuer Issuer

// AsIssuer returns an issuer of either kind as an Issuer that shares its memory, and nil for other objects. A
// ClusterIssuer has no namespace.
func AsIssuer(obj addon.Object) *Issuer {
	if issuer, ok := obj.(*ClusterIssuer); ok {
		return (*Issuer)(issuer)
	}
	issuer, _ := obj.(*Issuer)
	return issuer
}

// IssuerSpec describes an issuer. Exactly one field is set.
// +k8s:deepcopy-gen=true
type IssuerSpec struct {
	ACME       *ACMEIssuer       `json:"acme,omitempty"`
	CA         *CAIssuer         `json:"ca,omitempty"`
	SelfSigned *SelfSignedIssuer `json:"selfSigned,omitempty"`
}

// SelfSignedIssuer signs each certificate with the certificate's own key.
// +k8s:deepcopy-gen=true
type SelfSignedIssuer struct {
	CRLDistributionPoints []string `json:"crlDistributionPoints,omitempty"`
}

// CAIssuer signs with the certificate and key in a Secret.
// +k8s:deepcopy-gen=true
type CAIssuer struct {
	SecretName             string   `json:"secretName"`
	CRLDistributionPoints  []string `json:"crlDistributionPoints,omitempty"`
	OCSPServers            []string `json:"ocspServers,omitempty"`
	IssuingCertificateURLs []string `json:"issuingCertificateURLs,omitempty"`
}

// ACMEIssuer orders certificates from a CA that speaks RFC 8555.
// +k8s:deepcopy-gen=true
type ACMEIssuer struct {
	Server         string `json:"server"`
	Email          string `json:"email,omitempty"`
	PreferredChain string `json:"preferredChain,omitempty"`
	CABundle       []byte `json:"caBundle,omitempty"`
	SkipTLSVerify  bool   `json:"skipTLSVerify,omitempty"`

	PrivateKeySecretRef         KeyRef           `json:"privateKeySecretRef"`
	DisableAccountKeyGeneration bool             `json:"disableAccountKeyGeneration,omitempty"`
	ExternalAccountBinding      *ExternalAccount `json:"externalAccountBinding,omitempty"`
	Solvers                     []Solver         `json:"solvers,omitempty"`
}

// KeyRef names a key of a Secret in Issuer.SecretNamespace.
type KeyRef struct {
	Name string `json:"name"`
	Key  string `json:"key,omitempty"`
}

// ExternalAccount binds a new ACME account to an account that the CA already has.
type ExternalAccount struct {
	KeyID        string `json:"keyID"`
	KeySecretRef KeyRef `json:"keySecretRef"`
}

// Solver proves the control of names. Exactly one of HTTP01 and DNS01 is set.
// +k8s:deepcopy-gen=true
type Solver struct {
	Selector SolverSelector `json:"selector,omitzero"`
	HTTP01   *HTTP01Solver  `json:"http01,omitempty"`
	DNS01    *DNS01Solver   `json:"dns01,omitempty"`
}

// SolverSelector limits a Solver to some Certificates and names.
// +k8s:deepcopy-gen=true
type SolverSelector struct {
	MatchLabels map[string]string `json:"matchLabels,omitempty"`
	DNSNames    []string          `json:"dnsNames,omitempty"`
	DNSZones    []string          `json:"dnsZones,omitempty"`
}

// HTTP01Solver has no settings, because the routers serve every challenge.
type HTTP01Solver struct{}

// DNS01Solver creates TXT records. Exactly one provider is set.
// +k8s:deepcopy-gen=true
type DNS01Solver struct {
	CNAMEStrategy string `json:"cnameStrategy,omitempty"` // None or Follow

	ACMEDNS      *ACMEDNSProvider      `json:"acmeDNS,omitempty"`
	Cloudflare   *CloudflareProvider   `json:"cloudflare,omitempty"`
	DigitalOcean *DigitalOceanProvider `json:"digitalocean,omitempty"`
	RFC2136      *RFC2136Provider      `json:"rfc2136,omitempty"`
	Route53      *Route53Provider      `json:"route53,omitempty"`
}

// ACMEDNSProvider uses a server that runs acme-dns.
type ACMEDNSProvider struct {
	Host             string `json:"host"`
	AccountSecretRef KeyRef `json:"accountSecretRef"`
}

// CloudflareProvider needs either a token, or a key and an email address.
type CloudflareProvider struct {
	Email             string `json:"email,omitempty"`
	APIKeySecretRef   KeyRef `json:"apiKeySecretRef,omitzero"`
	APITokenSecretRef KeyRef `json:"apiTokenSecretRef,omitzero"`
}

// DigitalOceanProvider uses the API of DigitalOcean.
type DigitalOceanProvider struct {
	TokenSecretRef KeyRef `json:"tokenSecretRef"`
}

// RFC2136Provider sends dynamic updates to a name server.
type RFC2136Provider struct {
	Nameserver          string `json:"nameserver"`
	TSIGKeyName         string `json:"tsigKeyName,omitempty"`
	TSIGAlgorithm       string `json:"tsigAlgorithm,omitempty"`
	TSIGSecretSecretRef KeyRef `json:"tsigSecretSecretRef,omitzero"`
}

// Route53Provider uses an access key of AWS, and optionally assumes a role with it.
type Route53Provider struct {
	Region                   string `json:"region,omitempty"`
	HostedZoneID             string `json:"hostedZoneID,omitempty"`
	Role                     string `json:"role,omitempty"`
	AccessKeyID              string `json:"accessKeyID,omitempty"`
	AccessKeyIDSecretRef     KeyRef `json:"accessKeyIDSecretRef,omitzero"`
	SecretAccessKeySecretRef KeyRef `json:"secretAccessKeySecretRef,omitzero"`
}

// IssuerStatus says whether an issuer can sign.
// +k8s:deepcopy-gen=true
type IssuerStatus struct {
	Conditions []metav1.Condition `json:"conditions,omitempty"`
	ACME       ACMEStatus         `json:"acme,omitzero"`
}

// ACMEStatus holds the result of the last attempt to register an account.
// +k8s:deepcopy-gen=true
type ACMEStatus struct {
	URI                 string       `json:"uri,omitempty"`
	LastRegisteredEmail string       `json:"lastRegisteredEmail,omitempty"`
	LastAttemptVersion  string       `json:"lastAttemptVersion,omitempty"` // identifies the spec and its Secrets
	Failures            int32        `json:"failures,omitempty"`           // consecutive failures
	RetryTime           *metav1.Time `json:"retryTime,omitempty"`
}

// Ready returns the Ready condition. It is zero until the leader has seen the issuer.
func (i *Issuer) Ready() metav1.Condition {
	return addon.Condition(i.Status.Conditions, addon.ConditionReady)
}

// SecretNamespace returns the namespace of the issuer's Secrets.
func (i *Issuer) SecretNamespace() string { return cmp.Or(i.Namespace, ClusterIssuerNamespace) }

// IssuerSecret is a value that an issuer needs, and the field that names it.
type IssuerSecret struct {
	KeyRef
	Field string
}

// Secrets returns the values without which an issuer cannot work.
func (i *Issuer) Secrets() (all []IssuerSecret) {
	add := func(field string, ref KeyRef) {
		if ref != (KeyRef{}) {
			all = append(all, IssuerSecret{ref, field})
		}
	}
	if ca := i.Spec.CA; ca != nil {
		add("spec.ca.secretName", KeyRef{ca.SecretName, "tls.crt"})
		add("spec.ca.secretName", KeyRef{ca.SecretName, "tls.key"})
	}
	acme := i.Spec.ACME
	if acme == nil {
		return all
	}
	if acme.DisableAccountKeyGeneration {
		add("spec.acme.privateKeySecretRef", acme.AccountKey())
	}
	if binding := acme.ExternalAccountBinding; binding != nil {
		add("spec.acme.externalAccountBinding.keySecretRef", binding.KeySecretRef)
	}
	for n, solver := range acme.Solvers {
		for _, s := range solver.DNS01.Secrets() {
			add(fmt.Sprintf("spec.acme.solvers[%d].dns01.%s", n, s.Field), s.KeyRef)
		}
	}
	return all
}

// AccountKey returns where the repository may declare the key of the ACME account.
func (a *ACMEIssuer) AccountKey() KeyRef {
	return KeyRef{a.PrivateKeySecretRef.Name, cmp.Or(a.PrivateKeySecretRef.Key, "tls.key")}
}

// Secrets returns the provider's fields that can name a value, including the empty ones. s may be nil.
func (s *DNS01Solver) Secrets() []IssuerSecret {
	switch {
	case s == nil:
	case s.ACMEDNS != nil:
		return []IssuerSecret{{s.ACMEDNS.AccountSecretRef, "acmeDNS.accountSecretRef"}}
	case s.Cloudflare != nil:
		return []IssuerSecret{
			{s.Cloudflare.APIKeySecretRef, "cloudflare.apiKeySecretRef"},
			{s.Cloudflare.APITokenSecretRef, "cloudflare.apiTokenSecretRef"},
		}
	case s.DigitalOcean != nil:
		return []IssuerSecret{{s.DigitalOcean.TokenSecretRef, "digitalocean.tokenSecretRef"}}
	case s.RFC2136 != nil:
		return []IssuerSecret{{s.RFC2136.TSIGSecretSecretRef, "rfc2136.tsigSecretSecretRef"}}
	case s.Route53 != nil:
		return []IssuerSecret{
			{s.Route53.AccessKeyIDSecretRef, "route53.accessKeyIDSecretRef"},
			{s.Route53.SecretAccessKeySecretRef, "route53.secretAccessKeySecretRef"},
		}
	}
	return nil
}

// SolverFor returns the solver for one name of a Certificate, or nil. As in cert-manager, a match by name beats the
// longest zone, which beats the most labels, which beats the order of the list.
func (a *ACMEIssuer) SolverFor(c *ManagedCertificate, host string) (best *Solver) {
	var bestRank []int
	for i := range a.Solvers {
		solver := &a.Solvers[i]
		rank := solver.Selector.rank(c.Labels, host)
		canSolve := solver.DNS01 != nil || !strings.HasPrefix(host, "*")
		if canSolve && slices.Compare(rank, bestRank) > 0 {
			best, bestRank = solver, rank
		}
	}
	return best
}

// rank returns how specifically the selector matches, or nil if it does not match.
func (s *SolverSelector) rank(certificateLabels map[string]string, host string) []int {
	byName, byZone := 0, 0
	if slices.ContainsFunc(s.DNSNames, func(name string) bool { return strings.ToLower(name) == host }) {
		byName = 1
	}
	for _, zone := range s.DNSZones {
		zone = strings.TrimSuffix(strings.ToLower(zone), ".")
		if strings.HasSuffix("."+host, "."+zone) {
			byZone = max(byZone, len(zone))
		}
	}
	hasLabels := labels.SelectorFromValidatedSet(s.MatchLabels).Matches(labels.Set(certificateLabels))
	if !hasLabels || len(s.DNSNames) > 0 && byName == 0 || len(s.DNSZones) > 0 && byZone == 0 {
		return nil
	}
	return []int{byName, byZone, len(s.MatchLabels)}
}

// CannotIssue returns the first field of a Certificate that the CA cannot issue, and why.
func (a *ACMEIssuer) CannotIssue(c *ManagedCertificate) (field, why string) {
	const onlyHosts = "uses ACME, which validates only host names: remove this field, or use a CA issuer"
	switch {
	case c.Spec.IsCA:
		return "spec.isCA", "uses ACME, which issues no CA certificates: use a self-signed or CA issuer"
	case len(c.Spec.IPAddresses) > 0:
		return "spec.ipAddresses", onlyHosts
	case len(c.Spec.URIs) > 0:
		return "spec.uris", onlyHosts
	case len(c.Spec.EmailAddresses) > 0:
		return "spec.emailAddresses", onlyHosts
	case len(c.Hosts()) == 0:
		return "spec.dnsNames", "uses ACME, which needs a host name: add one"
	}
	for _, host := range c.Hosts() {
		switch {
		case a.SolverFor(c, host) != nil:
		case strings.HasPrefix(host, "*"):
			return "spec.dnsNames", "has no dns01 solver for the wildcard " + display.Shorten(host) + ": add one"
		default:
			return "spec.dnsNames", "has no solver for " + display.Shorten(host) + ": add one, or change a selector"
		}
	}
	return "", ""
}

// AnnotationPrefix begins the annotations with which an Ingress or Gateway requests a Certificate.
const AnnotationPrefix = "cert-manager.io/"

// IssuerID identifies an Issuer or a ClusterIssuer.
type IssuerID struct{ Kind, Namespace, Name string }

// AnnotatedIssuer returns the issuer that an Ingress or Gateway names. Its name is "" if there is none.
func AnnotatedIssuer(obj addon.Object) IssuerID {
	if kind := obj.GetObjectKind().GroupVersionKind().Kind; kind != "Ingress" && kind != "Gateway" {
		return IssuerID{}
	}
	annotation := func(name string) string { return obj.GetAnnotations()[AnnotationPrefix+name] }
	switch group := annotation("issuer-group"); {
	case group != "" && group != Tool.Version.Group:
		return IssuerID{}
	case annotation("cluster-issuer") != "" || annotation("issuer-kind") == ClusterIssuerKind:
		return IssuerID{Kind: ClusterIssuerKind, Name: cmp.Or(annotation("cluster-issuer"), annotation("issuer"))}
	}
	return IssuerID{Kind: IssuerKind, Namespace: obj.GetNamespace(), Name: annotation("issuer")}
}
