package certapi

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

// CertificateKind is the kind of a ManagedCertificate.
const CertificateKind = "Certificate"

// ManagedCertificate is cert-manager's Certificate. It describes a TLS Secret that the leader gets from an Issuer.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type ManagedCertificate struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   ManagedCertificateSpec   `json:"spec"`
	Status ManagedCertificateStatus `json:"status,omitzero"`
}

// ManagedCertificateSpec says what to issue, when to renew it, and where to keep it.
// +k8s:deepcopy-gen=true
type ManagedCertificateSpec struct {
	SecretName              string                       `json:"secretName"`
	SecretTemplate          addon.SecretTemplateMetadata `json:"secretTemplate,omitzero"`
	AdditionalOutputFormats []OutputFormat               `json:"additionalOutputFormats,omitempty"`
	IssuerRef               IssuerRef                    `json:"issuerRef"`

	CommonName     string             `json:"commonName,omitempty"`
	DNSNames       []string           `json:"dnsNames,omitempty"`
	IPAddresses    []string           `json:"ipAddresses,omitempty"`
	URIs           []string           `json:"uris,omitempty"`
	EmailAddresses []string           `json:"emailAddresses,omitempty"`
	Subject        CertificateSubject `json:"subject,omitzero"`
	Usages         []string           `json:"usages,omitempty"`
	IsCA           bool               `json:"isCA,omitempty"`
	PrivateKey     PrivateKeySpec     `json:"privateKey,omitzero"`

	Duration              *metav1.Duration `json:"duration,omitempty"`
	RenewBefore           *metav1.Duration `json:"renewBefore,omitempty"`
	RenewBeforePercentage *int32           `json:"renewBeforePercentage,omitempty"`
}

// OutputFormat adds a key to the Secret. Type is CombinedPEM or DER.
type OutputFormat struct {
	Type string `json:"type"`
}

// IssuerRef names an Issuer in the same namespace, or a ClusterIssuer.
type IssuerRef struct {
	Name  string `json:"name"`
	Kind  string `json:"kind,omitempty"`
	Group string `json:"group,omitempty"`
}

// CertificateSubject is an X.509 subject without the common name.
// +k8s:deepcopy-gen=true
type CertificateSubject struct {
	Organizations       []string `json:"organizations,omitempty"`
	OrganizationalUnits []string `json:"organizationalUnits,omitempty"`
	Countries           []string `json:"countries,omitempty"`
	Provinces           []string `json:"provinces,omitempty"`
	Localities          []string `json:"localities,omitempty"`
	StreetAddresses     []string `json:"streetAddresses,omitempty"`
	PostalCodes         []string `json:"postalCodes,omitempty"`
	SerialNumber        string   `json:"serialNumber,omitempty"`
}

// PrivateKeySpec describes the key of a certificate. The default is RSA with 2048 bits, as PKCS #1.
type PrivateKeySpec struct {
	Algorithm      string `json:"algorithm,omitempty"`
	Size           int32  `json:"size,omitempty"`
	Encoding       string `json:"encoding,omitempty"`
	RotationPolicy string `json:"rotationPolicy,omitempty"`
}

// The values of a ManagedCertificateSpec.
const (
	KeyRSA     = "RSA"
	KeyECDSA   = "ECDSA"
	KeyEd25519 = "Ed25519"

	EncodingPKCS8 = "PKCS8"

	RotationNever  = "Never"
	RotationAlways = "Always"

	FormatCombinedPEM = "CombinedPEM"
	FormatDER         = "DER"
)

// DefaultCertificateDuration is the default of spec.duration.
const DefaultCertificateDuration = 90 * 24 * time.Hour

// The keys of a certificate's Secret, besides tls.crt and tls.key.
const (
	CAKey          = "ca.crt"
	CombinedPEMKey = "tls-combined.pem"
	DERKey         = "key.der"
)

// ManagedCertificateStatus describes the certificate in the Secret, and the attempts to replace it.
// +k8s:deepcopy-gen=true
type ManagedCertificateStatus struct {
	Conditions  []metav1.Condition `json:"conditions,omitempty"`
	NotBefore   *metav1.Time       `json:"notBefore,omitempty"`
	NotAfter    *metav1.Time       `json:"notAfter,omitempty"`
	RenewalTime *metav1.Time       `json:"renewalTime,omitempty"`
	Revision    int32              `json:"revision,omitempty"` // counts the issued certificates

	// An ACME order counts as failed from its start, so that a change of leader cannot cause a request loop.
	FailedIssuanceAttempts int32        `json:"failedIssuanceAttempts,omitempty"`
	LastFailureTime        *metav1.Time `json:"lastFailureTime,omitempty"`
	RetryTime              *metav1.Time `json:"retryTime,omitempty"`
	LastAttemptTime        *metav1.Time `json:"lastAttemptTime,omitempty"`
	LastAttemptVersion     string       `json:"lastAttemptVersion,omitempty"` // identifies the request and the issuer
}

// ConditionIssuing is True while a certificate is being issued, and False if that has failed. It is absent otherwise.
const ConditionIssuing = "Issuing"

// Ready returns the Ready condition. It is zero until the leader has seen the Certificate.
func (c *ManagedCertificate) Ready() metav1.Condition {
	return addon.Condition(c.Status.Conditions, addon.ConditionReady)
}

// Issuing returns the Issuing condition, which may be zero.
func (c *ManagedCertificate) Issuing() metav1.Condition {
	return addon.Condition(c.Status.Conditions, ConditionIssuing)
}

// IssuerNamespace returns the namespace of the certificate's issuer, or "" for a ClusterIssuer.
func (c *ManagedCertificate) IssuerNamespace() string {
	if c.Spec.IssuerRef.Kind == ClusterIssuerKind {
		return ""
	}
	return c.Namespace
}

// Hosts returns the sorted names that an ACME CA must validate.
func (c *ManagedCertificate) Hosts() []string {
	hosts := slices.Clone(c.Spec.DNSNames)
	if c.Spec.CommonName != "" {
		hosts = append(hosts, c.Spec.CommonName)
	}
	for i, host := range hosts {
		hosts[i] = strings.ToLower(host)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// HasFormat reports whether the certificate's Secret has an additional output format.
func (c *ManagedCertificate) HasFormat(format string) bool {
	return slices.Contains(c.Spec.AdditionalOutputFormats, OutputFormat{format})
}

// IssuedAnnotation on a Secret identifies the request for which an Issuer has issued the certificate.
const IssuedAnnotation = "mainstay.dev/issued-for"

// IsIssued reports whether obj is a Secret that a ManagedCertificate created.
func IsIssued(obj addon.Object) bool {
	secret, ok := obj.(*corev1.Secret)
	return ok && secret.Annotations[IssuedAnnotation] != ""
}
