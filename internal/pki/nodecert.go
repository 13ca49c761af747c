package pki

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

// csrBlockType is the PEM type of a certificate request.
const csrBlockType = "CERTIFICATE REQUEST"

// ErrInvalidCSR means that a certificate request cannot be read, or is not signed by its own key.
var ErrInvalidCSR = errors.New("invalid certificate signing request")

const (
	identityFile = "identity.pem" // one file for key and certificate, so that both are replaced atomically
	caBundleFile = "ca.crt"
)

// NodeCertificate is a node's certificate, which a server has signed. It is kept in a directory. It is safe for
// concurrent use.
type NodeCertificate struct {
	credentials
	dir  string
	wake chan struct{} // capacity 1: wakes Renew

	mu      sync.Mutex
	current *tls.Certificate    // guarded by mu
	caPEM   []byte              // guarded by mu
	roots   []*x509.Certificate // caPEM, parsed; guarded by mu

	// A bundle hash identifies the CA's certificates; see hashBundle.
	announced string // the bundle hash that a server last announced; guarded by mu
	confirmed string // the bundle hash that this node last confirmed; guarded by mu
}

// NewCSR creates a key and a certificate signing request for it. The CA chooses the subject.
func NewCSR() (requestPEM, keyPEM []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("create a certificate signing request: %w", err)
	}
	template := &x509.CertificateRequest{Subject: pkix.Name{CommonName: "mainstay"}}
	der, err := x509.CreateCertificateRequest(rand.Reader, template, key)
	if err != nil {
		return nil, nil, fmt.Errorf("create a certificate signing request: %w", err)
	}
	keyPEM, err = encodeKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: csrBlockType, Bytes: der}), keyPEM, err
}

// SaveNodeCertificate writes a new certificate to dir, with its key and the CA's certificates in the form of TrustPEM.
func SaveNodeCertificate(dir string, certPEM, keyPEM, caPEM []byte) (*NodeCertificate, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("save the certificate: %w", err)
	}
	c := newNodeCertificate(dir)
	return c, c.replace(certPEM, keyPEM, caPEM)
}

// OpenNodeCertificate reads what SaveNodeCertificate has written to dir. The error is fs.ErrNotExist if dir has no
// certificate.
func OpenNodeCertificate(dir string) (*NodeCertificate, error) {
	caPEM, err := os.ReadFile(filepath.Join(dir, caBundleFile))
	if err != nil {
		return nil, fmt.Errorf("read the CA certificate: %w", err)
	}
	c := newNodeCertificate(dir)
	if c.roots, err = parseBundle(caPEM); err != nil {
		return nil, fmt.Errorf("read %s: %w", filepath.Join(dir, caBundleFile), err)
	}
	bundle, err := os.ReadFile(filepath.Join(dir, identityFile))
	if err != nil {
		return nil, fmt.Errorf("read the certificate: %w", err)
	}
	pair, err := tls.X509KeyPair(bundle, bundle)
	if err != nil {
		return nil, fmt.Errorf("read the certificate in %s: %w", filepath.Join(dir, identityFile), err)
	}
	c.current = &pair
	c.caPEM = caPEM
	return c, nil
}

func newNodeCertificate(dir string) *NodeCertificate {
	c := &NodeCertificate{dir: dir, wake: make(chan struct{}, 1)}
	c.credentials = credentials{trusted: c.trustedCAs, certificate: c.Certificate}
	return c
}

// parseBundle parses certificates in the form of TrustPEM.
func parseBundle(caPEM []byte) (certs []*x509.Certificate, err error) {
	for block, rest := pem.Decode(caPEM); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("parse the CA certificate: %w", err)
		}
		certs = append(certs, cert)
	}
	if len(certs) == 0 {
		return nil, errors.New("no CA certificate found")
	}
	return certs, nil
}

// replace writes a new certificate to disk and presents it from now on. The CA's certificates are written first,
// because a certificate from an unknown CA is useless. An empty caPEM leaves the trusted CAs unchanged.
func (c *NodeCertificate) replace(certPEM, keyPEM, caPEM []byte) error {
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return fmt.Errorf("the issued certificate does not match the key: %w", err)
	}
	if len(caPEM) > 0 {
		if err := c.saveBundle(caPEM); err != nil {
			return err
		}
	}
	bundle := slices.Concat(keyPEM, certPEM)
	if err := atomicfile.ReplaceFile(filepath.Join(c.dir, identityFile), bundle); err != nil {
		return fmt.Errorf("save the certificate: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current = &pair
	return nil
}

func (c *NodeCertificate) saveBundle(caPEM []byte) error {
	roots, err := parseBundle(caPEM)
	if err != nil {
		return fmt.Errorf("the server's response: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if bytes.Equal(caPEM, c.caPEM) {
		return nil
	}
	if err := atomicfile.ReplaceFile(filepath.Join(c.dir, caBundleFile), caPEM); err != nil {
		return fmt.Errorf("save the CA certificate: %w", err)
	}
	c.caPEM = caPEM
	c.roots = roots
	return nil
}

func (c *NodeCertificate) trustedCAs() []*x509.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.roots
}

// BundleHash returns the hash of the trusted CA bundle. It returns "" if the bundle's signing CA did not issue the
// current certificate.
func (c *NodeCertificate) BundleHash() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current.Leaf.CheckSignatureFrom(c.roots[0]) != nil {
		return ""
	}
	return hashBundle(c.caPEM)
}

// ObserveBundleHash records the bundle hash of the servers' current CA. Repeating a bundle hash is harmless. "" means
// that the server announced none.
func (c *NodeCertificate) ObserveBundleHash(hash string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.announced = hash
	if hash == "" || hash == c.confirmed {
		return
	}
	wakeup.Send(c.wake)
}

// Certificate returns the current certificate, even if it has expired.
func (c *NodeCertificate) Certificate() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current, nil
}

// leaf returns the current certificate in its parsed form.
func (c *NodeCertificate) leaf() *x509.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current.Leaf
}

// Name returns the name in the certificate.
func (c *NodeCertificate) Name() string { return c.leaf().Subject.CommonName }

// Expires returns when the certificate expires.
func (c *NodeCertificate) Expires() time.Time { return c.leaf().NotAfter }

// The delay after a failed renewal is a tenth of the certificate's remaining lifetime, within these bounds.
const (
	minRenewRetry = time.Second
	maxRenewRetry = time.Hour
)

// Issuer holds the calls to the servers that renewal needs.
type Issuer struct {
	// Sign returns the certificate for a request, and the CA's certificates to trust from now on. An empty caPEM means
	// that the trusted CAs are unchanged.
	Sign func(ctx context.Context, requestPEM []byte) (certPEM, caPEM []byte, err error)
	// Confirm tells the servers that this node trusts the CA with this bundle hash, and that its certificate is signed
	// by that CA.
	Confirm func(ctx context.Context, hash string) error
}

// Renew renews the certificate halfway through its lifetime, and whenever the CA changes, until ctx is done. While
// renewal fails, it keeps the old certificate. Once that certificate has expired, Renew logs instructions for the
// operator.
func (c *NodeCertificate) Renew(ctx context.Context, issuer Issuer, log *slog.Logger) error {
	for {
		next, err := c.renewIfDue(ctx, issuer, log)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			next = min(max(time.Until(c.Expires())/10, minRenewRetry), maxRenewRetry)
			c.logRenewalFailure(log, err, next)
		}
		select {
		case <-time.After(next):
		case <-c.wake:
		case <-ctx.Done():
			return nil
		}
	}
}

// renewIfDue renews and confirms the certificate if necessary, and returns the time until the next renewal.
func (c *NodeCertificate) renewIfDue(ctx context.Context, issuer Issuer, log *slog.Logger) (time.Duration, error) {
	announced, confirmed := c.bundleHashes()
	if announced != confirmed && announced != c.BundleHash() || time.Until(RenewalTime(c.leaf())) <= 0 {
		if err := c.renewOnce(ctx, issuer); err != nil {
			return 0, err
		}
		log.Info("certificate renewed", "expires", c.Expires(), "ca", c.trustedCAs()[0].Subject.CommonName)
	}
	if hash := c.BundleHash(); announced != confirmed && announced == hash { // otherwise the signing server lags behind
		if err := issuer.Confirm(ctx, hash); err != nil {
			return 0, err
		}
		c.mu.Lock()
		c.confirmed = hash
		c.mu.Unlock()
	}
	return time.Until(RenewalTime(c.leaf())), nil
}

// bundleHashes returns the bundle hash that the servers last announced, and the bundle hash that this node last
// confirmed. If none was announced, it returns the confirmed bundle hash twice, so that there is nothing to do.
func (c *NodeCertificate) bundleHashes() (announced, confirmed string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return cmp.Or(c.announced, c.confirmed), c.confirmed
}

func (c *NodeCertificate) renewOnce(ctx context.Context, issuer Issuer) error {
	requestPEM, keyPEM, err := NewCSR()
	if err != nil {
		return err
	}
	certPEM, caPEM, err := issuer.Sign(ctx, requestPEM)
	if err != nil {
		return err
	}
	return c.replace(certPEM, keyPEM, caPEM)
}

// logRenewalFailure logs a failed renewal.
func (c *NodeCertificate) logRenewalFailure(log *slog.Logger, err error, retryIn time.Duration) {
	if time.Now().Before(c.Expires()) {
		log.Warn("certificate renewal failed; retrying", "err", err, "in", retryIn, "expires", c.Expires())
		return
	}
	log.Error(ExpiredMessage, "err", err, "expired", c.Expires())
}

// ExpiredMessage is the message for a node whose certificate was not renewed in time.
const ExpiredMessage = "this node's certificate has expired, so servers reject it; its containers keep running. " +
	"Create a token on a server (mainstay token create --role agent) and start the agent with --token"

// Trusts reports whether this node trusts the CA with this pin.
func (c *NodeCertificate) Trusts(pin string) bool {
	return slices.ContainsFunc(c.trustedCAs(), func(cert *x509.Certificate) bool { return pinOf(cert) == pin })
}
