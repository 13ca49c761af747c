package certificates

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

	"github.com/mainstay-cluster/mainstay/object"
)

const (
	requestTime = 30 * time.Second // timeout for one request to an authority
	orderTime   = 5 * time.Minute  // timeout for a whole certificate order
	// nonceTries is how often a request is retried after its nonce was rejected as stale. Authorities expect retries.
	nonceTries = 5
)

var errSlow = &refusal{message: "the authority takes longer than " + orderTime.String()}

// ACME is an Authority that speaks ACME (RFC 8555). It answers challenges of type http-01.
type ACME struct {
	Client *http.Client
}

func (a *ACME) client(account *object.CertificateAccount) (*acme.Client, error) {
	key, err := x509.ParsePKCS8PrivateKey(account.Spec.Key)
	if err != nil {
		return nil, errors.New("the stored key of the account cannot be read") // the cause might show the key
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("the stored key of the account is a %T", key)
	}
	return &acme.Client{
		Key:          signer,
		KID:          acme.KeyID(account.Status.URL),
		HTTPClient:   a.Client,
		DirectoryURL: account.Spec.Directory,
		UserAgent:    "mainstay",
		RetryBackoff: onlyNonces,
	}, nil
}

// onlyNonces is a backoff that retries only requests with a rejected nonce. All other retries are scheduled in the
// store.
func onlyNonces(n int, _ *http.Request, answer *http.Response) time.Duration {
	if answer.StatusCode != http.StatusBadRequest || n > nonceTries {
		return 0
	}
	return time.Duration(n) * 50 * time.Millisecond
}

// Register implements Authority.
func (a *ACME) Register(ctx context.Context, account *object.CertificateAccount) (string, error) {
	client, err := a.client(account)
	if err != nil {
		return "", err
	}
	wanted := &acme.Account{}
	if account.Spec.Contact != "" {
		wanted.Contact = []string{"mailto:" + account.Spec.Contact}
	}
	// Accepting is safe: validation rejects settings without acceptTerms.
	_, err = client.Register(ctx, wanted, acme.AcceptTOS)
	if errors.Is(err, acme.ErrAccountAlreadyExists) && len(wanted.Contact) > 0 {
		_, err = client.UpdateReg(ctx, wanted)
	}
	if err != nil && !errors.Is(err, acme.ErrAccountAlreadyExists) {
		return "", err
	}
	return string(client.KID), nil
}

// Sign implements Authority.
func (a *ACME) Sign(ctx context.Context, o Order, publish Publish) (*Signed, error) {
	client, err := a.client(o.Account)
	if err != nil {
		return nil, err
	}
	order, err := client.AuthorizeOrder(ctx, acme.DomainIDs(o.Hosts...))
	if err != nil {
		return nil, err
	}
	if err := prove(ctx, client, order, publish); err != nil {
		return nil, err
	}
	ready, err := client.WaitOrder(ctx, order.URI)
	if err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: o.Hosts}, key)
	if err != nil {
		return nil, err
	}
	chain, _, err := client.CreateOrderCert(ctx, ready.FinalizeURL, request, true)
	var refused *acme.Error
	var failed *acme.OrderError
	if err != nil && !errors.As(err, &refused) && !errors.As(err, &failed) {
		chain, err = collect(ctx, client, order.URI, err)
	}
	if err != nil {
		return nil, err
	}
	return encode(chain, key, o.Hosts)
}

// collect fetches the certificate of an order whose finalization got no usable response. A signed certificate counts
// against rate limits even if it never arrives. Some authorities also omit the order's URL from the response, so
// package acme cannot continue by itself.
func collect(ctx context.Context, client *acme.Client, url string, why error) ([][]byte, error) {
	order, err := client.WaitOrder(ctx, url)
	if err != nil {
		return nil, err
	}
	if order.CertURL == "" {
		return nil, why
	}
	return client.FetchCert(ctx, order.CertURL, true)
}

// prove completes an order's challenges, which show the authority that all its hosts point to this cluster.
func prove(ctx context.Context, client *acme.Client, order *acme.Order, publish Publish) error {
	answers := map[string]string{}
	challenges := map[string]*acme.Challenge{} // by authorization URL
	for _, url := range order.AuthzURLs {
		authorization, err := client.GetAuthorization(ctx, url)
		if err != nil {
			return err
		}
		if authorization.Status == acme.StatusValid {
			continue // validated in an earlier order
		}
		challenge := byHTTP(authorization)
		if challenge == nil {
			return &refusal{message: authorization.Identifier.Value + ": the authority does not check hosts by HTTP"}
		}
		if answers[challenge.Token], err = client.HTTP01ChallengeResponse(challenge.Token); err != nil {
			return err
		}
		challenges[url] = challenge
	}
	if len(challenges) == 0 {
		return nil
	}
	if err := publish(ctx, answers); err != nil {
		return err
	}
	for _, challenge := range challenges {
		if _, err := client.Accept(ctx, challenge); err != nil {
			return err
		}
	}
	for url := range challenges {
		if _, err := client.WaitAuthorization(ctx, url); err != nil {
			return err
		}
	}
	return nil
}

func byHTTP(a *acme.Authorization) *acme.Challenge {
	for _, challenge := range a.Challenges {
		if challenge.Type == "http-01" {
			return challenge
		}
	}
	return nil
}

// encode returns a certificate in the format of a TLS Secret, or an error if browsers would reject it.
func encode(chain [][]byte, key *ecdsa.PrivateKey, hosts []string) (*Signed, error) {
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	s := &Signed{Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})}
	for _, der := range chain {
		s.Chain = append(s.Chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	pair, err := tls.X509KeyPair(s.Chain, s.Key)
	if err != nil {
		return nil, &refusal{message: "the authority sent a certificate that cannot be used: " + err.Error()}
	}
	for _, host := range hosts {
		if err := pair.Leaf.VerifyHostname(host); err != nil {
			return nil, &refusal{message: "the authority sent a certificate for other hosts: " + err.Error()}
		}
	}
	s.From = pair.Leaf.NotBefore
	s.Until = pair.Leaf.NotAfter
	return s, nil
}

// newKey returns a private key for an account.
func newKey() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	return x509.MarshalPKCS8PrivateKey(key)
}
