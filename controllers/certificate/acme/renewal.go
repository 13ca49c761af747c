package acme

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/crypto/acme"
)

// This file implements the two parts of RFC 9773 that x/crypto/acme lacks: renewal information, and an order's
// "replaces" field.

// maxDocumentBytes limits the size of a directory or renewal information document. Real ones are a few hundred bytes.
const maxDocumentBytes = 1 << 20

// directory holds the CA's URLs that RFC 9773 needs.
type directory struct {
	NewNonce    string `json:"newNonce"`
	NewOrder    string `json:"newOrder"`
	RenewalInfo string `json:"renewalInfo"`
}

// ErrNoRenewalInfo means that a CA does not offer renewal information, or has none for a certificate.
var ErrNoRenewalInfo = errors.New("the CA has no renewal information")

// RenewalInfo is the window in which a CA wants a certificate to be renewed (RFC 9773). For a revoked certificate, the
// window is in the past.
type RenewalInfo struct {
	Start, End  time.Time
	Explanation string        // a URL; may be ""
	RetryAfter  time.Duration // when to ask again; 0 if the CA does not say
}

// RenewalInfo returns the renewal window that a CA suggests for a certificate that it issued. Even with an error, the
// result may have a RetryAfter.
func (a *Client) RenewalInfo(ctx context.Context, directoryURL string, chain []byte) (info RenewalInfo, err error) {
	dir, id, err := a.directoryAndCertID(ctx, directoryURL, chain)
	if err != nil {
		return info, err
	}
	var document struct {
		SuggestedWindow struct{ Start, End time.Time }
		ExplanationURL  string
	}
	header, err := a.getJSON(ctx, strings.TrimSuffix(dir.RenewalInfo, "/")+"/"+id, &document)
	info = RenewalInfo{
		Start:       document.SuggestedWindow.Start,
		End:         document.SuggestedWindow.End,
		Explanation: document.ExplanationURL,
		RetryAfter:  retryAfter(header),
	}
	if err == nil && (info.Start.IsZero() || !info.End.After(info.Start)) {
		err = fmt.Errorf("%w: the suggested window is empty", ErrNoRenewalInfo)
	}
	return info, err
}

// directoryAndCertID returns a CA's directory, and the RFC 9773 identifier of the first certificate in chain.
func (a *Client) directoryAndCertID(
	ctx context.Context, directoryURL string, chain []byte,
) (dir directory, id string, err error) {
	if id, err = certificateID(chain); err != nil {
		return dir, "", fmt.Errorf("%w: %w", ErrNoRenewalInfo, err)
	}
	_, err = a.getJSON(ctx, directoryURL, &dir)
	if err == nil && dir.RenewalInfo == "" {
		err = ErrNoRenewalInfo
	}
	return dir, id, err
}

// certificateID joins the key identifier of the issuer and the serial number as DER encodes it (RFC 9773, 4.1).
func certificateID(chain []byte) (string, error) {
	block, _ := pem.Decode(chain)
	if block == nil {
		return "", errors.New("the certificate is not PEM")
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return "", err
	}
	if len(leaf.AuthorityKeyId) == 0 {
		return "", errors.New("the certificate has no authority key identifier")
	}
	serial := leaf.SerialNumber.Bytes()
	if len(serial) == 0 || serial[0] >= 0x80 { // without a leading zero, it would be negative
		serial = append([]byte{0}, serial...)
	}
	encode := base64.RawURLEncoding.EncodeToString
	return encode(leaf.AuthorityKeyId) + "." + encode(serial), nil
}

func (a *Client) getJSON(ctx context.Context, url string, into any) (http.Header, error) {
	status, header, body, err := a.send(ctx, http.MethodGet, url, "")
	switch {
	case err != nil:
		return nil, err
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests:
		return header, fmt.Errorf("get %s: status %d", url, status)
	case status != http.StatusOK:
		return header, fmt.Errorf("%w: get %s: status %d", ErrNoRenewalInfo, url, status)
	}
	if err := json.Unmarshal(body, into); err != nil {
		return header, fmt.Errorf("%w: decode %s: %w", ErrNoRenewalInfo, url, err)
	}
	return header, nil
}

// send sends one request. jws is its body, or "".
func (a *Client) send(ctx context.Context, method, url, jws string) (int, http.Header, []byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(jws))
	if err != nil {
		return 0, nil, nil, err
	}
	req.Header.Set("User-Agent", userAgent)
	if jws != "" {
		req.Header.Set("Content-Type", "application/jose+json")
	}
	resp, err := a.HTTP.Do(req)
	if err != nil {
		return 0, nil, nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxDocumentBytes))
	return resp.StatusCode, resp.Header, body, err
}

// newOrder creates an order that names the certificate it replaces, if the CA supports that: the CA then exempts the
// order from rate limits. If the CA rejects the replacement, for example after an earlier attempt, newOrder creates an
// ordinary order.
func (a *Client) newOrder(ctx context.Context, client *acme.Client, o Order) (*acme.Order, error) {
	if dir, id, err := a.directoryAndCertID(ctx, client.DirectoryURL, o.Replaces); err == nil {
		if url, err := a.postReplacement(ctx, client, dir, replacement(o.Hosts, id)); err == nil {
			order, err := client.GetOrder(ctx, url)
			if err == nil {
				order.URI = url // x/crypto/acme reads it from a header that later responses may omit
			}
			return order, err
		}
	}
	return client.AuthorizeOrder(ctx, acme.DomainIDs(o.Hosts...))
}

func replacement(hosts []string, id string) map[string]any {
	var identifiers []map[string]string
	for _, host := range hosts {
		identifiers = append(identifiers, map[string]string{"type": "dns", "value": host})
	}
	return map[string]any{"identifiers": identifiers, "replaces": id}
}

// postReplacement creates an order, and returns its URL.
func (a *Client) postReplacement(ctx context.Context, client *acme.Client, dir directory, order any) (string, error) {
	_, header, _, err := a.send(ctx, http.MethodHead, dir.NewNonce, "")
	if err != nil {
		return "", err
	}
	for range maxNonceRetries + 1 {
		jws, err := signRequest(client, dir.NewOrder, header.Get("Replay-Nonce"), order)
		if err != nil {
			return "", err
		}
		status, next, body, err := a.send(ctx, http.MethodPost, dir.NewOrder, jws)
		switch {
		case err != nil:
			return "", err
		case status/100 == 2 && next.Get("Location") != "":
			return next.Get("Location"), nil
		case !strings.Contains(string(body), ":badNonce"):
			return "", fmt.Errorf("order a replacement: status %d", status)
		}
		header = next
	}
	return "", errors.New("order a replacement: the CA rejected every nonce")
}

// signRequest returns the body of an ACME request (RFC 8555, 6.2). It fails unless the key is for ES256.
func signRequest(client *acme.Client, url, nonce string, payload any) (string, error) {
	text, err := json.Marshal(payload)
	if err != nil {
		return "", err
	}
	options := (&jose.SignerOptions{}).WithHeader("url", url).WithHeader("nonce", nonce)
	key := jose.JSONWebKey{Key: client.Key, KeyID: string(client.KID)}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, options)
	if err != nil {
		return "", err
	}
	signed, err := signer.Sign(text)
	if err != nil {
		return "", err
	}
	return signed.FullSerialize(), nil
}
