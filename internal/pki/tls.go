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
	// ErrPinMismatch means that the server does not belong to the token's cluster. It may be an attacker.
	ErrPinMismatch = errors.New("the server's CA does not match the token, so the token was not sent. " +
		"Check the address in --server or --join, or run `mainstay token create` on a server of the intended " +
		"cluster. Tokens created before a CA rotation are no longer valid")
	// errNotServer means that the other end is not a server, although it may belong to the cluster.
	errNotServer = errors.New("the peer's certificate is not a server certificate of this cluster")
)

// pinEncoding is short and needs no quoting.
var pinEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// Pin returns the digest of the CA's public key. Hosts that join recognise the cluster by it.
func (ca *CA) Pin() string { return pinOf(ca.current.Load().cert) }

// ShortPin returns a prefix of a pin, for display.
func ShortPin(pin string) string { return pin[:min(len(pin), 8)] }

// hashBundle returns a short digest that identifies a bundle of CA certificates.
func hashBundle(trustPEM []byte) string {
	sum := sha256.Sum256(trustPEM)
	return pinEncoding.EncodeToString(sum[:10])
}

func pinOf(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return pinEncoding.EncodeToString(sum[:])
}

// NodeHost returns the DNS name that servers verify in a node's certificate, whatever the node's address. No server has
// such a name, so a node cannot impersonate a server.
func NodeHost(node string) string { return node + ".node.mainstay" }

// credentials are the certificate that one side of a connection presents, and the CAs that it trusts.
type credentials struct {
	trusted     func() []*x509.Certificate // the signing CA comes first
	certificate func() (*tls.Certificate, error)
}

// Pin returns the pin of the current signing CA.
func (c credentials) Pin() string { return pinOf(c.trusted()[0]) }

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool
}

// CertStatus says whether a connection may stay open, based on the certificate presented in its handshake.
type CertStatus int

const (
	// CertCurrent means that the certificate is current, so there is no reason to reconnect.
	CertCurrent CertStatus = iota
	// CertDueForRenewal means that the peer should have a newer certificate by now, which it would present on a new
	// connection.
	CertDueForRenewal
	// CertInvalid means that the certificate is no longer valid.
	CertInvalid
)

// CertStatus classifies a connection by the chain that was verified in its handshake.
func (c credentials) CertStatus(chain []*x509.Certificate, now time.Time) CertStatus {
	issuer := slices.IndexFunc(c.trusted(), func(ca *x509.Certificate) bool {
		return len(chain) > 1 && bytes.Equal(chain[1].RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo)
	})
	switch {
	case issuer < 0 || now.After(chain[0].NotAfter):
		return CertInvalid
	case issuer > 0 || now.After(RenewalTime(chain[0])):
		return CertDueForRenewal
	}
	return CertCurrent
}

// ServerTLS returns the configuration of a server. It presents the current certificate, and verifies a client's
// certificate if the client sends one.
func (c credentials) ServerTLS() *tls.Config { return c.serverConfig(&tls.Config{}) }

// ServerTLSWith is like ServerTLS, but supports more protocols. Any client may use the public protocol. The reserved
// protocols are only for servers whose name passes admit; for other clients, the handshake fails.
func (c credentials) ServerTLSWith(public string, admit func(name string) error, reserved ...string) *tls.Config {
	verify := func(state tls.ConnectionState) error {
		switch {
		case !slices.Contains(reserved, state.NegotiatedProtocol):
			return nil
		case len(state.VerifiedChains) == 0:
			return errNotServer
		}
		if err := checkServerCertificate(state.PeerCertificates[0]); err != nil {
			return err
		}
		return admit(state.PeerCertificates[0].Subject.CommonName)
	}
	return c.serverConfig(&tls.Config{NextProtos: append([]string{public}, reserved...), VerifyConnection: verify})
}

// serverConfig completes config. Each handshake uses the CAs that are trusted when it begins.
func (c credentials) serverConfig(config *tls.Config) *tls.Config {
	config.MinVersion = tls.VersionTLS13
	config.ClientAuth = tls.VerifyClientCertIfGiven
	config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.certificate() }
	config.NextProtos = append([]string{"h2", "http/1.1"}, config.NextProtos...)
	config.SessionTicketsDisabled = true // a resumed session would skip the verification
	type cachedConfig struct {
		trusted []*x509.Certificate
		config  *tls.Config
	}
	var last atomic.Pointer[cachedConfig] // shared by thousands of connections
	perClient := config.Clone()
	perClient.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		trusted := c.trusted()
		if cached := last.Load(); cached != nil && slices.Equal(cached.trusted, trusted) {
			return cached.config, nil
		}
		updated := &cachedConfig{trusted, config.Clone()}
		updated.config.ClientCAs = poolOf(trusted)
		last.Store(updated)
		return updated.config, nil
	}
	return perClient
}

// ClientTLS returns a client configuration. It trusts the CAs that are current at the time of the call, so a long-lived
// client needs a new configuration for each connection.
func (c credentials) ClientTLS() *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		RootCAs:              poolOf(c.trusted()),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.certificate() },
	}
}

// ToServers is like ClientTLS, but only connects to servers. A node's certificate is not enough, even though the same
// CA signs both.
func (c credentials) ToServers() *tls.Config {
	config := c.ClientTLS()
	config.VerifyConnection = func(state tls.ConnectionState) error {
		return checkServerCertificate(state.PeerCertificates[0])
	}
	return config
}

// DialNode connects to the agent at address, with the settings of ToNode.
func (c credentials) DialNode(ctx context.Context, node, address string) (net.Conn, error) {
	return (&tls.Dialer{Config: c.ToNode(node)}).DialContext(ctx, "tcp", address)
}

// ToNode is like ClientTLS, but only connects to the agent of one node. It offers only HTTP/1.1.
func (c credentials) ToNode(node string) *tls.Config {
	config := c.ClientTLS()
	config.ServerName = NodeHost(node)
	config.NextProtos = []string{"http/1.1"}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if PeerNode(&state) != node {
			return fmt.Errorf("the peer's certificate is not that of node %s", node)
		}
		return nil
	}
	return config
}

// PeerNode returns the node whose certificate the other end of a connection has presented, or "". state may be nil.
func PeerNode(state *tls.ConnectionState) string {
	if state == nil || len(state.VerifiedChains) == 0 {
		return ""
	}
	subject := state.VerifiedChains[0][0].Subject
	if !slices.Contains(subject.Organization, GroupNodes) {
		return ""
	}
	return subject.CommonName
}

func checkServerCertificate(cert *x509.Certificate) error {
	if !slices.Contains(cert.Subject.Organization, GroupServers) {
		return errNotServer
	}
	return nil
}

// DialPinned returns a function that connects to a server of the cluster whose CA has this pin. The server must present
// the CA's certificate after its own. The server's certificate must be signed by that CA and contain the dialled
// address.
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
	intermediates := poolOf(chain[1:])
	found := false
	for _, cert := range chain {
		if cert.IsCA && subtle.ConstantTimeCompare([]byte(pinOf(cert)), []byte(pin)) == 1 {
			roots.AddCert(cert)
			found = true
		}
	}
	if !found {
		return ErrPinMismatch
	}
	options := x509.VerifyOptions{Roots: roots, Intermediates: intermediates, DNSName: host}
	if _, err := chain[0].Verify(options); err != nil {
		return err
	}
	return checkServerCertificate(chain[0])
}
