package acme

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/acme"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// The types of challenges.
const (
	HTTP01 = "http-01"
	DNS01  = "dns-01"
)

// Challenge asks for the proof that the cluster controls a host.
type Challenge struct {
	Host             string // one of the order's hosts
	Token            string
	KeyAuthorization string

	authorization string // a URL
	offer         *acme.Challenge
}

// Validate asks the CA to check challenges, and waits for the result.
type Validate func(challenges []Challenge) error

// Solver completes the challenges of an order.
type Solver interface {
	// TypeFor returns the type of challenge for a host.
	TypeFor(host string) string
	// Solve publishes the responses, and validates each challenge once.
	Solve(ctx context.Context, challenges []Challenge, validate Validate) error
}

// Order is a request for a certificate.
type Order struct {
	Account *object.CertificateAccount
	Hosts   []string
	Subject pkix.Name
	Key     crypto.Signer // of the certificate
	// Replaces is the previous certificate from the same CA, or nil.
	Replaces []byte
}

// Issue returns the chain for an order, or an error if clients would reject it.
func (a *Client) Issue(ctx context.Context, o Order, solver Solver) ([]*x509.Certificate, error) {
	template := &x509.CertificateRequest{Subject: o.Subject, DNSNames: o.Hosts}
	request, err := x509.CreateCertificateRequest(rand.Reader, template, o.Key)
	if err != nil {
		return nil, err
	}
	ders, err := a.complete(ctx, o, request, solver)
	if err != nil {
		return nil, err
	}
	chain, err := x509.ParseCertificates(slices.Concat(ders...))
	public := o.Key.Public().(interface{ Equal(crypto.PublicKey) bool })
	if err != nil || len(chain) == 0 || !public.Equal(chain[0].PublicKey) {
		return nil, &Error{Message: "the CA returned an unusable certificate"}
	}
	if slices.ContainsFunc(o.Hosts, func(host string) bool { return chain[0].VerifyHostname(host) != nil }) {
		return nil, &Error{Message: "the CA returned a certificate for other hosts"}
	}
	return chain, nil
}

// complete places an order, and returns the chain for a certificate request, both in DER.
func (a *Client) complete(ctx context.Context, o Order, request []byte, solver Solver) ([][]byte, error) {
	client, err := a.client(o.Account)
	if err != nil {
		return nil, err
	}
	order, err := a.newOrder(ctx, client, o)
	if err != nil {
		return nil, err
	}
	challenges, err := pendingChallenges(ctx, client, order, o.Hosts, solver)
	if err == nil && len(challenges) > 0 {
		err = solver.Solve(ctx, challenges, func(some []Challenge) error { return validate(ctx, client, some) })
	}
	if err != nil {
		return nil, err
	}
	ready, err := client.WaitOrder(ctx, order.URI)
	if err != nil {
		return nil, err
	}
	chain, _, err := client.CreateOrderCert(ctx, ready.FinalizeURL, request, true)
	var rejected *acme.Error
	var failed *acme.OrderError
	if err != nil && !errors.As(err, &rejected) && !errors.As(err, &failed) {
		chain, err = fetchOrderCertificate(ctx, client, order.URI, err)
	}
	if err != nil || a.PreferredChain == "" {
		return chain, err
	}
	return a.preferredChain(ctx, client, order.URI, chain), nil
}

// pendingChallenges returns a challenge for each host that no earlier order has validated.
func pendingChallenges(
	ctx context.Context, client *acme.Client, order *acme.Order, hosts []string, solver Solver,
) (challenges []Challenge, err error) {
	if len(order.AuthzURLs) > len(hosts) {
		return nil, &Error{Message: "the CA asks for more proofs than the order has hosts"}
	}
	for _, url := range order.AuthzURLs {
		authorization, err := client.GetAuthorization(ctx, url)
		if err != nil {
			return nil, err
		}
		if authorization.Status == acme.StatusValid {
			continue
		}
		c := Challenge{Host: authorization.Identifier.Value, authorization: url}
		if authorization.Wildcard {
			c.Host = "*." + c.Host
		}
		if !slices.Contains(hosts, c.Host) {
			return nil, &Error{Message: "the CA asks for the proof of a host that is not in the order"}
		}
		kind := solver.TypeFor(c.Host)
		i := slices.IndexFunc(authorization.Challenges, func(offer *acme.Challenge) bool { return offer.Type == kind })
		if i < 0 {
			return nil, &Error{Message: fmt.Sprintf("%s: the CA offers no %s challenge", c.Host, kind)}
		}
		c.offer, c.Token = authorization.Challenges[i], authorization.Challenges[i].Token
		if len(c.Token) > maxToken {
			return nil, &Error{Message: "the CA's token is too long"}
		}
		if c.KeyAuthorization, err = client.HTTP01ChallengeResponse(c.Token); err != nil {
			return nil, err
		}
		challenges = append(challenges, c)
	}
	return challenges, nil
}

// maxToken limits what a CA can make the cluster store, in bytes. Real tokens have 43.
const maxToken = 256

func validate(ctx context.Context, client *acme.Client, challenges []Challenge) error {
	for _, c := range challenges {
		if _, err := client.Accept(ctx, c.offer); err != nil {
			return err
		}
	}
	for _, c := range challenges {
		if _, err := client.WaitAuthorization(ctx, c.authorization); err != nil {
			return err
		}
	}
	return nil
}

// preferredChain returns the order's chain that ends at the preferred CA. Without one, it returns the default chain.
func (a *Client) preferredChain(ctx context.Context, client *acme.Client, orderURL string, chain [][]byte) [][]byte {
	isPreferred := func(chain [][]byte) bool {
		top, err := x509.ParseCertificate(chain[len(chain)-1])
		return err == nil && top.Issuer.CommonName == a.PreferredChain
	}
	order, err := client.GetOrder(ctx, orderURL)
	if err != nil || isPreferred(chain) {
		return chain
	}
	urls, _ := client.ListCertAlternates(ctx, order.CertURL) // the default chain is better than none
	for _, url := range urls {
		if other, err := client.FetchCert(ctx, url, true); err == nil && isPreferred(other) {
			return other
		}
	}
	return chain
}
