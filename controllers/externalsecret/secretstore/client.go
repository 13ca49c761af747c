// Package secretstore reads values from Vault, OpenBao, 1Password Connect, webhooks and Secrets. It knows nothing of
// the cluster's state. A commit chooses the addresses, so every request is limited in size, time and destination.
// Errors never contain a value, a token, a URL or any part of a response. Start at Client.
package secretstore

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
)

const (
	// MaxBytes limits one response, and all values of one refresh. It is twice the size of the largest Secret.
	MaxBytes = 2 << 20
	// maxRequests limits the requests of one Client, and maxTotalBytes their responses.
	maxRequests   = 2000
	maxTotalBytes = 8 * MaxBytes
	maxHeader     = 64 << 10
	maxRedirects  = 3
)

// ErrNotFound means that the store has confirmed that it has no such secret.
var ErrNotFound = errors.New("the store has no such secret")

// UnavailableError means that the store could not be reached, or that the login failed.
type UnavailableError struct{ Reason string }

func (e *UnavailableError) Error() string { return e.Reason }

func unavailable(format string, args ...any) error {
	return &UnavailableError{fmt.Sprintf(format, args...)}
}

// Provider reads one store, for one refresh.
type Provider interface {
	// Value returns one value, and Values the properties of one secret.
	Value(ctx context.Context, ref esapi.RemoteRef) ([]byte, error)
	Values(ctx context.Context, ref esapi.RemoteRef) (map[string][]byte, error)
	// Find returns the matching secrets by their paths.
	Find(ctx context.Context, query *esapi.RemoteFind) (map[string][]byte, error)
}

// DialFunc connects to host:port.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Client sends the requests of one refresh. It uses no proxy, no cookies and no client certificate. It is not safe for
// concurrent use.
type Client struct {
	http            http.Client
	requests, bytes int
}

// NewClient returns a Client that trusts the PEM certificates in ca, or the system's if ca is empty. The caller must
// call Close.
func NewClient(dial DialFunc, ca []byte) (*Client, error) {
	config := &tls.Config{}
	if len(ca) > 0 {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(ca) {
			return nil, unavailable("caProvider holds no PEM certificate")
		}
	}
	transport := &http.Transport{DialContext: dial, TLSClientConfig: config, MaxResponseHeaderBytes: maxHeader}
	return &Client{http: http.Client{Transport: transport, CheckRedirect: checkRedirect}}, nil
}

// Close closes the Client's connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

func checkRedirect(next *http.Request, via []*http.Request) error {
	if first := via[0].URL; next.URL.Scheme != first.Scheme || next.URL.Host != first.Host {
		return unavailable("the store redirects to another host: use that host's address")
	}
	if len(via) > maxRedirects {
		return unavailable("the store redirects more than %d times", maxRedirects)
	}
	return nil
}

type request struct {
	method, url string
	header      http.Header
	body        []byte
	timeout     time.Duration
}

type response struct {
	code int
	body []byte
}

func (c *Client) do(ctx context.Context, r request) (response, error) {
	c.requests++
	if c.requests > maxRequests || c.bytes > maxTotalBytes {
		const text = "a refresh may send %d requests and receive %d MiB: fetch fewer secrets"
		return response{}, fmt.Errorf(text, maxRequests, maxTotalBytes>>20)
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.method, r.url, bytes.NewReader(r.body))
	if err != nil || req.URL.Host == "" || req.URL.Scheme != "http" && req.URL.Scheme != "https" {
		return response{}, errors.New("the URL is not a valid http:// or https:// URL")
	}
	req.Header = r.header
	resp, err := c.http.Do(req)
	if err != nil {
		return response{}, explain(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, MaxBytes+1))
	if err != nil {
		return response{}, explain(err)
	}
	c.bytes += len(body)
	if len(body) > MaxBytes {
		return response{}, fmt.Errorf("the response is larger than %d MiB", MaxBytes>>20)
	}
	return response{resp.StatusCode, body}, nil
}

// explain replaces an error of net/http, which may quote the URL, a header or the response.
func explain(err error) error {
	if own, ok := errors.AsType[*UnavailableError](err); ok {
		return own
	}
	var (
		lookup      *net.DNSError
		certificate *tls.CertificateVerificationError
		errno       syscall.Errno
	)
	switch {
	case errors.Is(err, netguard.ErrForbidden):
		return unavailable("stores may not use link-local, unspecified, multicast or metadata addresses")
	case errors.Is(err, netguard.ErrNotAllowed):
		return unavailable("the servers do not allow the store's host: add it to --secret-store-hosts")
	case errors.As(err, &lookup):
		return unavailable("cannot resolve the store's host name")
	case errors.Is(err, context.DeadlineExceeded), os.IsTimeout(err):
		return unavailable("the store did not respond in time")
	case errors.As(err, &certificate):
		return unavailable("cannot verify the store's certificate: check its host name, and set caBundle or caProvider")
	case errors.As(err, &errno):
		return unavailable("cannot reach the store: %s", errno)
	}
	return unavailable("the request failed: check the store's address, protocol and headers")
}

// err returns nil for a successful response.
func (r response) err() error {
	text := fmt.Sprintf("the store responded with %d %s", r.code, http.StatusText(r.code))
	switch {
	case r.code >= http.StatusOK && r.code < http.StatusMultipleChoices:
		return nil
	case r.code >= http.StatusInternalServerError, r.code == http.StatusTooManyRequests:
		return unavailable("%s", text)
	}
	return errors.New(text)
}
