package object

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Let's Encrypt's directories.
const (
	letsEncrypt        = "https://acme-v02.api.letsencrypt.org/directory"
	letsEncryptStaging = "https://acme-staging-v02.api.letsencrypt.org/directory"
)

// CertificatesSpec names the ACME (RFC 8555) CA that issues certificates for hosts that have none in Git.
type CertificatesSpec struct {
	Authority string `json:"authority"` // URL of the CA's ACME directory
	// Staging is the directory of a test CA whose certificates are not trusted. Each new host is tried there first, so
	// that mistakes do not count against the rate limits of Authority. If Authority is Let's Encrypt, Staging defaults
	// to its staging directory.
	Staging string `json:"staging,omitempty"`
	Contact string `json:"contact,omitempty"` // an e-mail address
	// AcceptTerms says that the cluster's owner accepts the terms of service of both CAs.
	AcceptTerms bool `json:"acceptTerms,omitempty"`
}

// StagingDirectory returns the staging directory, where each new host is tried first, or "" if there is none.
func (s *CertificatesSpec) StagingDirectory() string {
	if s.Staging == "" && s.Authority == letsEncrypt {
		return letsEncryptStaging
	}
	return s.Staging
}

// Certificate is a certificate that the cluster obtains from a CA. It has the same namespace and name as the Secret
// that is created from it. It outlives that Secret, so that a revert needs no new certificate. A Certificate never
// leaves the servers, because it holds a private key.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Certificate struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   CertificateSpec   `json:"spec"`
	Status CertificateStatus `json:"status,omitempty"`
}

// CertificateSpec describes the certificate that the cluster needs.
type CertificateSpec struct {
	Hosts       []string     `json:"hosts,omitempty"`     // sorted; empty if the certificate is unused
	Authority   string       `json:"authority,omitempty"` // as in CertificatesSpec
	UnusedSince *metav1.Time `json:"unused,omitempty"`    // when Hosts became empty
}

// CertificateStatus holds the certificate, and the result of the last attempt to obtain one.
type CertificateStatus struct {
	// The newest certificate, in the form of a Secret of type kubernetes.io/tls.
	Chain     []byte       `json:"chain,omitempty"`
	Key       []byte       `json:"key,omitempty"`
	Authority string       `json:"authority,omitempty"` // the CA that issued the certificate
	Hosts     []string     `json:"for,omitempty"`       // the hosts that the certificate covers
	NotBefore *metav1.Time `json:"from,omitempty"`
	NotAfter  *metav1.Time `json:"until,omitempty"`

	// Validated lists the hosts that a CA has validated, and that have not failed a validation since.
	Validated []string `json:"rehearsed,omitempty"`

	// The last attempt. It is recorded before the CA is contacted, so that a crash of the server counts as a failure
	// and the next leader does not retry in a tight loop.
	LastAttempt    *metav1.Time `json:"tried,omitempty"`
	LastAttemptFor []string     `json:"triedFor,omitempty"` // the hosts and the CA of that attempt
	DNSResults     []string     `json:"places,omitempty"`   // DNS results for hosts that did not resolve to the cluster
	Failures       int32        `json:"failures,omitempty"` // consecutive failures
	RetryAt        *metav1.Time `json:"retryAt,omitempty"`  // next retry, unless hosts, CA or DNS results change
	Message        string       `json:"message,omitempty"`  // why issuance has not succeeded, or ""
	// ChallengeResponses holds the routers' responses to pending ACME challenges, by token. The token of an
	// Issuer is prefixed with its host and a slash, so that it proves nothing for other hosts.
	ChallengeResponses map[string]string `json:"answers,omitempty"`
}

// CertificateAccount is the cluster's account with a CA. AccountName returns its name.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type CertificateAccount struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   CertificateAccountSpec   `json:"spec"`
	Status CertificateAccountStatus `json:"status,omitempty"`
}

// CertificateAccountSpec holds the details that the account was registered with.
type CertificateAccountSpec struct {
	Directory string `json:"directory"`
	Contact   string `json:"contact,omitempty"`
	Key       []byte `json:"key"` // the private key, as PKCS #8
}

// CertificateAccountStatus holds the account's registration and backoff state.
type CertificateAccountStatus struct {
	URL      string       `json:"url,omitempty"`      // the account's URL; "" until registered with Spec's contact
	Failures int32        `json:"failures,omitempty"` // consecutive failures, across all certificates
	RetryAt  *metav1.Time `json:"retryAt,omitempty"`  // the CA is not contacted before then
	Message  string       `json:"message,omitempty"`  // the reason for the backoff
}

// AccountName returns the name of the CertificateAccount for the CA with this directory.
func AccountName(directory string) string { return shortHash(directory) }
