package pki

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/base32"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

var (
	// ErrPin means that the server is not one of the token's cluster. It may be an attacker.
	ErrPin = errors.New("the server is not of the cluster that the token is for: nothing was sent to it. " +
		"Check the address that was given (--server, or --join), " +
		"or make a token on a server of the cluster you mean: mainstay token create. " +
		"A token that was made before the cluster's CA was rotated is no longer valid")
	// errNotServer means that the other end is not a server, although it may belong to the cluster.
	errNotServer = errors.New("the certificate at the other end is not that of a server of this cluster")
)

// pinEncoding is short and needs no quoting.
var pinEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// Pin returns the digest of the CA's public key. Machines that join recognise the cluster by it.
func (a *Authority) Pin() string { return pinOf(a.now.Load().cert) }

// Short returns a prefix of a pin, for display.
func Short(pin string) string { return pin[:min(len(pin), 8)] }

// markOf returns the mark of a bundle of certificates.
func markOf(trustPEM []byte) string {
	sum := sha256.Sum256(trustPEM)
	return pinEncoding.EncodeToString(sum[:10])
}

func pinOf(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return pinEncoding.EncodeToString(sum[:])
}

// NodeHost returns the name in a node's certificate by which servers recognise the node at any address. No server has
// such a name, so a node cannot pass for a server.
func NodeHost(node string) string { return node + ".node.mainstay" }

// credentials are the certificate that one side of a connection presents, and the CAs that it trusts.
type credentials struct {
	trusted func() []*x509.Certificate // the CA that signs now is the first
	present func() (*tls.Certificate, error)
}

// Pin returns the pin of the CA that signs now.
func (c credentials) Pin() string { return pinOf(c.trusted()[0]) }

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool
}

// Worth says whether a connection may stay open, based on the certificate presented in its handshake.
type Worth int

const (
	// WorthAll means that the certificate is current, so there is no reason to reconnect.
	WorthAll Worth = iota
	// WorthRenewing means that the peer should have a newer certificate by now, which it would present on a new
	// connection.
	WorthRenewing
	// WorthNothing means that the certificate is no longer valid.
	WorthNothing
)

// Worth judges a connection by the chain that was verified when it was made.
func (c credentials) Worth(chain []*x509.Certificate, now time.Time) Worth {
	by := slices.IndexFunc(c.trusted(), func(authority *x509.Certificate) bool {
		return len(chain) > 1 && bytes.Equal(chain[1].RawSubjectPublicKeyInfo, authority.RawSubjectPublicKeyInfo)
	})
	switch {
	case by < 0 || now.After(chain[0].NotAfter):
		return WorthNothing
	case by > 0 || now.After(HalfLife(chain[0])):
		return WorthRenewing
	}
	return WorthAll
}

// ServerTLS returns the configuration of a server. It presents the current certificate, and verifies those of clients
// that have one.
func (c credentials) ServerTLS() *tls.Config { return c.serving(&tls.Config{}) }

// ServerTLSWith is like ServerTLS, but supports more protocols. Any client may use the protocol open. Only a server
// whose name admit accepts may use the reserved ones; for other clients, the handshake fails.
func (c credentials) ServerTLSWith(open string, admit func(name string) error, reserved ...string) *tls.Config {
	verify := func(state tls.ConnectionState) error {
		switch {
		case !slices.Contains(reserved, state.NegotiatedProtocol):
			return nil
		case len(state.VerifiedChains) == 0:
			return errNotServer
		}
		if err := isServer(state.PeerCertificates[0]); err != nil {
			return err
		}
		return admit(state.PeerCertificates[0].Subject.CommonName)
	}
	return c.serving(&tls.Config{NextProtos: append([]string{open}, reserved...), VerifyConnection: verify})
}

// serving completes config. Each handshake uses the CAs that are trusted when it begins.
func (c credentials) serving(config *tls.Config) *tls.Config {
	config.MinVersion = tls.VersionTLS13
	config.ClientAuth = tls.VerifyClientCertIfGiven
	config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.present() }
	config.NextProtos = append([]string{"h2", "http/1.1"}, config.NextProtos...)
	config.SessionTicketsDisabled = true // a resumed session would skip the verification
	type agreed struct {
		trusted []*x509.Certificate
		config  *tls.Config
	}
	var last atomic.Pointer[agreed] // shared by thousands of connections
	following := config.Clone()
	following.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		trusted := c.trusted()
		if same := last.Load(); same != nil && slices.Equal(same.trusted, trusted) {
			return same.config, nil
		}
		now := &agreed{trusted, config.Clone()}
		now.config.ClientCAs = poolOf(trusted)
		last.Store(now)
		return now.config, nil
	}
	return following
}

// ClientTLS returns a client configuration. It trusts the CAs that are current at the time of the call, so a long-lived
// client needs a new configuration for each connection.
func (c credentials) ClientTLS() *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		RootCAs:              poolOf(c.trusted()),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.present() },
	}
}

// ToServers is like ClientTLS, but only connects to servers. A node's certificate is not enough, although the same CA
// signed it.
func (c credentials) ToServers() *tls.Config {
	config := c.ClientTLS()
	config.VerifyConnection = func(state tls.ConnectionState) error { return isServer(state.PeerCertificates[0]) }
	return config
}

func isServer(cert *x509.Certificate) error {
	if !slices.Contains(cert.Subject.Organization, GroupServers) {
		return errNotServer
	}
	return nil
}

// DialPinned returns a function that connects to a server of the cluster whose CA has this pin. The server must present
// the CA's certificate after its own. Its own must be signed by that CA and contain the dialled address.
func DialPinned(pin string) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, fmt.Errorf("dial %s: %w", address, err)
		}
		verify := func(state tls.ConnectionState) error { return verifyPinned(pin, host, state.PeerCertificates) }
		dialer := tls.Dialer{Config: &tls.Config{
			MinVersion:         tls.VersionTLS13,
			ServerName:         host,
			NextProtos:         []string{"http/1.1"},
			InsecureSkipVerify: true, // there are no roots yet; verify checks the chain against the pin
			VerifyConnection:   verify,
		}}
		return dialer.DialContext(ctx, network, address)
	}
}

// verifyPinned verifies the chain that a server presented.
func verifyPinned(pin, host string, chain []*x509.Certificate) error {
	roots := x509.NewCertPool()
	bridges := poolOf(chain[1:])
	found := false
	for _, cert := range chain {
		if cert.IsCA && subtle.ConstantTimeCompare([]byte(pinOf(cert)), []byte(pin)) == 1 {
			roots.AddCert(cert)
			found = true
		}
	}
	if !found {
		return ErrPin
	}
	if _, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: bridges, DNSName: host}); err != nil {
		return err
	}
	return isServer(chain[0])
}
