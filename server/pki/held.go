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

	"github.com/mainstay-cluster/mainstay/durable"
)

// requestBlock is the PEM type of a certificate request.
const requestBlock = "CERTIFICATE REQUEST"

// ErrRequest means that a certificate request cannot be read, or is not signed by its own key.
var ErrRequest = errors.New("the certificate request is not valid")

const (
	identityFile  = "identity.pem" // one file for key and certificate, so that both are replaced at once
	authorityFile = "ca.crt"
)

// Held is a node's certificate, which a server has signed. It is kept in a directory. It is safe for concurrent use.
type Held struct {
	credentials
	dir  string
	wake chan struct{} // capacity 1: wakes Renew

	mu      sync.Mutex
	current *tls.Certificate    // guarded by mu
	caPEM   []byte              // guarded by mu
	roots   []*x509.Certificate // caPEM, parsed; guarded by mu

	// A mark identifies the CA's certificates; see markOf.
	wanted  string // the mark that a server last announced; guarded by mu
	settled string // the mark that this node last confirmed; guarded by mu
}

// Request makes a key and a request to sign a certificate for it. The CA chooses the subject.
func Request() (requestPEM, keyPEM []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("make a certificate request: %w", err)
	}
	template := &x509.CertificateRequest{Subject: pkix.Name{CommonName: "mainstay"}}
	der, err := x509.CreateCertificateRequest(rand.Reader, template, key)
	if err != nil {
		return nil, nil, fmt.Errorf("make a certificate request: %w", err)
	}
	keyPEM, err = encodeKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: requestBlock, Bytes: der}), keyPEM, err
}

// Hold writes a new certificate to dir, with its key and the CA's certificates in the form of TrustPEM.
func Hold(dir string, certPEM, keyPEM, caPEM []byte) (*Held, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("keep the certificate: %w", err)
	}
	h := newHeld(dir)
	return h, h.replace(certPEM, keyPEM, caPEM)
}

// OpenHeld reads what Hold has written to dir. The error is fs.ErrNotExist if there is nothing.
func OpenHeld(dir string) (*Held, error) {
	caPEM, err := os.ReadFile(filepath.Join(dir, authorityFile))
	if err != nil {
		return nil, fmt.Errorf("read the authority's certificate: %w", err)
	}
	h := newHeld(dir)
	if h.roots, err = parseTrust(caPEM); err != nil {
		return nil, fmt.Errorf("read %s: %w", filepath.Join(dir, authorityFile), err)
	}
	both, err := os.ReadFile(filepath.Join(dir, identityFile))
	if err != nil {
		return nil, fmt.Errorf("read the certificate: %w", err)
	}
	pair, err := tls.X509KeyPair(both, both)
	if err != nil {
		return nil, fmt.Errorf("read the certificate in %s: %w", filepath.Join(dir, identityFile), err)
	}
	h.current = &pair
	h.caPEM = caPEM
	return h, nil
}

func newHeld(dir string) *Held {
	h := &Held{dir: dir, wake: make(chan struct{}, 1)}
	h.credentials = credentials{trusted: h.authorities, present: h.Certificate}
	return h
}

// parseTrust parses certificates in the form of TrustPEM.
func parseTrust(caPEM []byte) (certs []*x509.Certificate, err error) {
	for block, rest := pem.Decode(caPEM); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("the authority's certificate: %w", err)
		}
		certs = append(certs, cert)
	}
	if len(certs) == 0 {
		return nil, errors.New("there is no certificate of an authority in it")
	}
	return certs, nil
}

// replace writes another certificate to disk and presents it from now on. The CA's certificates are written first,
// because a certificate of an unknown CA is useless. An empty caPEM leaves them as they are.
func (h *Held) replace(certPEM, keyPEM, caPEM []byte) error {
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return fmt.Errorf("the certificate that was signed is not for this key: %w", err)
	}
	if len(caPEM) > 0 {
		if err := h.trust(caPEM); err != nil {
			return err
		}
	}
	both := slices.Concat(keyPEM, certPEM)
	if err := durable.ReplaceFile(filepath.Join(h.dir, identityFile), both); err != nil {
		return fmt.Errorf("keep the certificate: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.current = &pair
	return nil
}

func (h *Held) trust(caPEM []byte) error {
	roots, err := parseTrust(caPEM)
	if err != nil {
		return fmt.Errorf("the server's answer: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if bytes.Equal(caPEM, h.caPEM) {
		return nil
	}
	if err := durable.ReplaceFile(filepath.Join(h.dir, authorityFile), caPEM); err != nil {
		return fmt.Errorf("keep the authority's certificate: %w", err)
	}
	h.caPEM = caPEM
	h.roots = roots
	return nil
}

func (h *Held) authorities() []*x509.Certificate {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.roots
}

// Mark returns the mark of the trusted CA if it also signed the current certificate, and "" otherwise.
func (h *Held) Mark() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.current.Leaf.CheckSignatureFrom(h.roots[0]) != nil {
		return ""
	}
	return markOf(h.caPEM)
}

// Told records the mark of the servers' current CA. Repeating a mark is harmless. "" means that the server announced
// none.
func (h *Held) Told(mark string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.wanted = mark; mark == "" || mark == h.settled {
		return
	}
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// Certificate returns the current certificate, even if it has expired.
func (h *Held) Certificate() (*tls.Certificate, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.current, nil
}

// leaf returns the current certificate in its parsed form.
func (h *Held) leaf() *x509.Certificate {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.current.Leaf
}

// Name returns the name in the certificate.
func (h *Held) Name() string { return h.leaf().Subject.CommonName }

// Expires returns when the certificate expires.
func (h *Held) Expires() time.Time { return h.leaf().NotAfter }

// The pause after a failed renewal is a tenth of the time that is left, within these bounds.
const (
	renewSoonest = time.Second
	renewLatest  = time.Hour
)

// Issuer holds the calls to the servers that renewal needs.
type Issuer struct {
	// Sign returns the certificate for a request, and the CA's certificates to trust from now on. An empty caPEM means
	// that they stay the same.
	Sign func(ctx context.Context, requestPEM []byte) (certPEM, caPEM []byte, err error)
	// Confirm tells the servers that this node trusts the CA with this mark, and that its certificate is signed by it.
	Confirm func(ctx context.Context, mark string) error
}

// Renew renews the certificate halfway through its lifetime, and whenever the CA changes, until ctx ends. While renewal
// fails, it keeps the old certificate. Once that has expired, it logs instructions for the operator.
func (h *Held) Renew(ctx context.Context, issuer Issuer, log *slog.Logger) error {
	for {
		next, err := h.step(ctx, issuer, log)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			next = min(max(time.Until(h.Expires())/10, renewSoonest), renewLatest)
			h.complain(log, err, next)
		}
		select {
		case <-time.After(next):
		case <-h.wake:
		case <-ctx.Done():
			return nil
		}
	}
}

// step renews and confirms the certificate if necessary, and returns the time until the next renewal.
func (h *Held) step(ctx context.Context, issuer Issuer, log *slog.Logger) (time.Duration, error) {
	wanted, settled := h.due()
	if wanted != settled && wanted != h.Mark() || time.Until(HalfLife(h.leaf())) <= 0 {
		if err := h.renewOnce(ctx, issuer); err != nil {
			return 0, err
		}
		log.Info("certificate renewed", "expires", h.Expires(), "authority", h.authorities()[0].Subject.CommonName)
	}
	if mark := h.Mark(); wanted != settled && wanted == mark { // otherwise the signing server lags behind
		if err := issuer.Confirm(ctx, mark); err != nil {
			return 0, err
		}
		h.mu.Lock()
		h.settled = mark
		h.mu.Unlock()
	}
	return time.Until(HalfLife(h.leaf())), nil
}

// due returns the mark that the servers last announced, and the mark that this node last confirmed. If none was
// announced, it returns the confirmed mark twice, so that there is nothing to do.
func (h *Held) due() (wanted, settled string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return cmp.Or(h.wanted, h.settled), h.settled
}

func (h *Held) renewOnce(ctx context.Context, issuer Issuer) error {
	requestPEM, keyPEM, err := Request()
	if err != nil {
		return err
	}
	certPEM, caPEM, err := issuer.Sign(ctx, requestPEM)
	if err != nil {
		return err
	}
	return h.replace(certPEM, keyPEM, caPEM)
}

// complain logs a failed renewal.
func (h *Held) complain(log *slog.Logger, err error, again time.Duration) {
	if time.Now().Before(h.Expires()) {
		log.Warn("the certificate is not renewed yet: trying again", "err", err, "in", again, "expires", h.Expires())
		return
	}
	log.Error(Expired, "err", err, "expired", h.Expires())
}

// Expired is the message for a node whose certificate was not renewed in time.
const Expired = "this node's certificate has expired, so no server listens to it; its containers keep running. " +
	"Make a token on a server (mainstay token create --role agent) and start the agent with --token"

// Trusts reports whether this node trusts the CA with this pin.
func (h *Held) Trusts(pin string) bool {
	return slices.ContainsFunc(h.authorities(), func(cert *x509.Certificate) bool { return pinOf(cert) == pin })
}
