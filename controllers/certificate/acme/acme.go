// Package acme is a client for CAs that speak ACME (RFC 8555), with renewal information (RFC 9773). It keeps no state,
// and leaves retries to its caller. Start at Client.Issue.
package acme

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/crypto/acme"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	// maxNonceRetries is how often a request is retried after its nonce was rejected as stale. CAs expect retries.
	maxNonceRetries = 5

	userAgent = "mainstay"
)

// Client makes requests to a CA.
type Client struct {
	HTTP *http.Client
	// PreferredChain is the common name of the CA at which a chain should end, or "".
	PreferredChain string
}

func (a *Client) client(account *object.CertificateAccount) (*acme.Client, error) {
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
		HTTPClient:   a.HTTP,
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

// Binding binds a new account to an external one.
type Binding = acme.ExternalAccountBinding

// Register creates an account, or updates its contact, and returns the account's URL. binding may be nil.
func (a *Client) Register(ctx context.Context, account *object.CertificateAccount, binding *Binding) (string, error) {
	client, err := a.client(account)
	if err != nil {
		return "", err
	}
	desired := &acme.Account{ExternalAccountBinding: binding}
	if account.Spec.Contact != "" {
		desired.Contact = []string{"mailto:" + account.Spec.Contact}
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
