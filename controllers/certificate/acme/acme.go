package acme

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/crypto/acme"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	requestTimeout = 30 * time.Second // timeout for one request to a CA
	orderTimeout   = 5 * time.Minute  // timeout for a whole certificate order
	// maxNonceRetries is how often a request is retried after its nonce was rejected as stale. CAs expect retries.
	maxNonceRetries = 5

	userAgent = "mainstay"
)

var errOrderTimeout = &issueError{message: "the CA did not complete the order within " + orderTimeout.String()}

// ACME is a CA that speaks ACME (RFC 8555).
type ACME struct {
	Client *http.Client
	// BindingID and BindingKey bind a new account to an external one. They may be empty.
	BindingID  string
	BindingKey []byte
	// PreferredChain is the common name of the CA at which a chain should end, or "".
	PreferredChain string
}

func (a *ACME) client(account *object.CertificateAccount) (*acme.Client, error) {
	key, err := x509.ParsePKCS8PrivateKey(account.Spec.Key)
	if err != nil {
		return nil, errors.New("cannot parse the stored ACME account key") // the cause might reveal the key
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("the stored ACME account key has the unsupported type %T", key)
	}
	return &acme.Client{
		Key:          signer,
		KID:          acme.KeyID(account.Status.URL),
		HTTPClient:   a.Client,
		DirectoryURL: account.Spec.Directory,
		UserAgent:    userAgent,
		RetryBackoff: retryBadNonce,
	}, nil
}

// retryBadNonce is a backoff that retries only requests with a rejected nonce. All other retries are scheduled in the
// store.
func retryBadNonce(n int, _ *http.Request, response *http.Response) time.Duration {
	if response.StatusCode != http.StatusBadRequest || n > maxNonceRetries {
		return 0
	}
	return time.Duration(n) * 50 * time.Millisecond
}

// Register implements CA.
func (a *ACME) Register(ctx context.Context, account *object.CertificateAccount) (string, error) {
	client, err := a.client(account)
	if err != nil {
		return "", err
	}
	desired := &acme.Account{}
	if account.Spec.Contact != "" {
		desired.Contact = []string{"mailto:" + account.Spec.Contact}
	}
	if a.BindingID != "" {
		desired.ExternalAccountBinding = &acme.ExternalAccountBinding{KID: a.BindingID, Key: a.BindingKey}
	}
	// Validation rejects settings without acceptTerms. As in cert-manager, declaring an Issuer accepts the terms.
	_, err = client.Register(ctx, desired, acme.AcceptTOS)
	if errors.Is(err, acme.ErrAccountAlreadyExists) && len(desired.Contact) > 0 {
		_, err = client.UpdateReg(ctx, &acme.Account{Contact: desired.Contact})
	}
	if err != nil && !errors.Is(err, acme.ErrAccountAlreadyExists) {
		return "", err
	}
	return string(client.KID), nil
}

// Sign implements CA.
func (a *ACME) Sign(ctx context.Context, o Order, publish Publish) (*IssuedCertificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: o.Hosts}, key)
	if err != nil {
		return nil, err
	}
	chain, err := a.Issue(ctx, o, request, publish)
	if err != nil {
		return nil, err
	}
	return encodeCertificate(chain, key, o.Hosts)
}

// fetchOrderCertificate fetches the certificate of an order whose finalization got no usable response. A signed
// certificate counts against rate limits even if it never arrives. Some CAs also omit the order's URL from the
// response, so x/crypto/acme cannot continue by itself.
func fetchOrderCertificate(ctx context.Context, client *acme.Client, url string, finalizeErr error) ([][]byte, error) {
	order, err := client.WaitOrder(ctx, url)
	if err != nil {
		return nil, err
	}
	if order.CertURL == "" {
		return nil, finalizeErr
	}
	return client.FetchCert(ctx, order.CertURL, true)
}

// encodeCertificate returns a certificate in the format of a TLS Secret, or an error if browsers would reject the
// certificate.
func encodeCertificate(chain [][]byte, key *ecdsa.PrivateKey, hosts []string) (*IssuedCertificate, error) {
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	issued := &IssuedCertificate{Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})}
	for _, der := range chain {
		issued.Chain = append(issued.Chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	pair, err := tls.X509KeyPair(issued.Chain, issued.Key)
	if err != nil {
		return nil, &issueError{message: "the CA returned an unusable certificate: " + err.Error()}
	}
	for _, host := range hosts {
		if err := pair.Leaf.VerifyHostname(host); err != nil {
			return nil, &issueError{message: "the CA returned a certificate for other hosts: " + err.Error()}
		}
	}
	issued.NotBefore = pair.Leaf.NotBefore
	issued.NotAfter = pair.Leaf.NotAfter
	return issued, nil
}

// newKey returns a private key for an account.
func newKey() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	return x509.MarshalPKCS8PrivateKey(key)
}
