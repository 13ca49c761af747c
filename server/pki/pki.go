// Package pki is the cluster's certificate authority (CA). Its key signs the certificates of servers, nodes and
// readers. The package also decides whom the holder of such a certificate trusts. It does no network requests: a node
// passes in a function that gets its certificate signed. Start at Open for the CA, at OpenHeld for a node's
// certificate.
package pki

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// The group in a certificate, its Organization, defines what the owner may do.
const (
	GroupViewers = "mainstay:viewers" // may read everything except the values of Secrets
	GroupNodes   = "mainstay:nodes"   // may use the node endpoints, as the node in the CommonName
	GroupServers = "mainstay:servers" // may send servers' requests to agents
)

const (
	authorityLife = 10 * 365 * 24 * time.Hour
	leafLife      = 90 * 24 * time.Hour
	// backdate makes certificates valid at once for a machine whose clock is behind.
	backdate = time.Hour
)

// Authority is the CA. It is safe for concurrent use.
type Authority struct {
	dir   string
	clock func() time.Time
	// Life is how long the certificates that it signs are valid; 0 is 90 days. Set it before first use.
	Life time.Duration

	adopting sync.Mutex // keeps the file and the field now consistent
	now      atomic.Pointer[material]
	marked   atomic.Pointer[marked] // cached, because every agent's poll needs it; nil at first
}

// marked is the mark of a material, computed once.
type marked struct {
	of   *material
	mark string
}

func newAuthority(dir string, m *material, clock func() time.Time) *Authority {
	a := &Authority{dir: dir, clock: clock}
	a.now.Store(m)
	return a
}

// Identity is the subject of a certificate.
type Identity struct {
	Name  string   // CommonName
	Group string   // Organization
	Hosts []string // names and addresses at which others reach it
	// Machine tells apart machines that had the same name one after the other. It is the subject's SerialNumber, and
	// may be empty.
	Machine string
}

// Open reads the CA in dir, or makes a new one there. Only the owner can read the file, authority.pem.
func Open(dir string, clock func() time.Time) (*Authority, error) {
	m, err := load(dir)
	if errors.Is(err, fs.ErrNotExist) {
		m, err = loadApart(dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return create(dir, clock)
	}
	if err != nil {
		return nil, fmt.Errorf("read the cluster's authority: %w", err)
	}
	return newAuthority(dir, m, clock), nil
}

func create(dir string, clock func() time.Time) (*Authority, error) {
	m, err := newMaterial(clock())
	if err != nil {
		return nil, err
	}
	if err := m.keep(dir); err != nil {
		return nil, fmt.Errorf("make the cluster's authority: %w", err)
	}
	return newAuthority(dir, m, clock), nil
}

// CertPEM returns all certificates of the CA, for other servers and for backups: the one that signs and, during a
// rotation, the bridge and the former one.
func (a *Authority) CertPEM() []byte { return a.now.Load().certPEM() }

// KeyPEM returns the CA's key, for other servers and for backups. It gives full control of the cluster.
func (a *Authority) KeyPEM() ([]byte, error) { return a.now.Load().keyPEM() }

// TrustPEM returns the certificates that others must trust. The one that signs is the first.
func (a *Authority) TrustPEM() []byte { return a.now.Load().trustPEM() }

// Mark returns a short digest of TrustPEM.
func (a *Authority) Mark() string {
	now := a.now.Load()
	known := a.marked.Load()
	if known == nil || known.of != now {
		known = &marked{now, markOf(now.trustPEM())}
		a.marked.Store(known)
	}
	return known.mark
}

// Expires returns when the signing certificate expires.
func (a *Authority) Expires() time.Time { return a.now.Load().cert.NotAfter }

// Pool returns the CA's certificate as trusted root and, during a rotation, the former one's, too.
func (a *Authority) Pool() *x509.CertPool { return poolOf(a.trusted()) }

func (a *Authority) trusted() []*x509.Certificate { return a.now.Load().trusted() }

// Issue makes a key and signs a certificate for it, for clients and servers. During a rotation the bridge is appended.
func (a *Authority) Issue(id Identity) (certPEM, keyPEM []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("issue a certificate for %s: %w", id.Name, err)
	}
	if certPEM, err = a.now.Load().sign(a.template(id), key.Public()); err != nil {
		return nil, nil, err
	}
	keyPEM, err = encodeKey(key)
	return certPEM, keyPEM, err
}

// Sign signs a certificate for the key in a request. It ignores what else the request says: the subject is id. During a
// rotation the bridge is appended.
func (a *Authority) Sign(requestPEM []byte, id Identity) (certPEM []byte, err error) {
	block, _ := pem.Decode(requestPEM)
	if block == nil || block.Type != requestBlock {
		return nil, ErrRequest
	}
	request, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil || request.CheckSignature() != nil {
		return nil, ErrRequest
	}
	return a.now.Load().sign(a.template(id), request.PublicKey)
}

// template returns the certificate for id, not signed yet.
func (a *Authority) template(id Identity) *x509.Certificate {
	template := &x509.Certificate{
		SerialNumber: serial(),
		Subject:      pkix.Name{CommonName: id.Name, Organization: []string{id.Group}, SerialNumber: id.Machine},
		NotBefore:    a.clock().Add(-backdate),
		NotAfter:     a.clock().Add(cmp.Or(a.Life, leafLife)),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	for _, host := range id.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return template
}

func (m *material) sign(template *x509.Certificate, key crypto.PublicKey) ([]byte, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, m.cert, key, m.key)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate for %s: %w", template.Subject.CommonName, err)
	}
	out := encodeCert(der)
	if m.bridge != nil {
		out = append(out, encodeCert(m.bridge.Raw)...)
	}
	return out, nil
}

// Renewing returns a certificate for id that is replaced by a new one halfway through its life.
func (a *Authority) Renewing(id Identity) *Renewing {
	r := &Renewing{authority: a, id: id}
	r.credentials = credentials{trusted: a.trusted, present: r.Certificate}
	return r
}

// Renewing is a certificate in the process that has the CA. It never expires while the process runs. It is safe for
// concurrent use.
type Renewing struct {
	credentials
	authority *Authority

	mu      sync.Mutex
	id      Identity         // guarded by mu
	current *tls.Certificate // guarded by mu
	by      *material        // the CA generation that signed current; guarded by mu
}

// Certificate returns the current certificate, followed by the CA's, because a joining machine has only the CA's pin.
func (r *Renewing) Certificate() (*tls.Certificate, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.authority.now.Load()
	if r.current != nil && r.by == now && r.authority.clock().Before(HalfLife(r.current.Leaf)) {
		return r.current, nil
	}
	certPEM, keyPEM, err := r.authority.Issue(r.id)
	if err != nil {
		return nil, err
	}
	for _, cert := range now.trusted() {
		certPEM = append(certPEM, encodeCert(cert.Raw)...)
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate for %s: %w", r.id.Name, err)
	}
	r.current, r.by = &pair, now
	return r.current, nil
}

// Also adds names and addresses to the certificate, starting with the next handshake.
func (r *Renewing) Also(hosts ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.id.Hosts = slices.Concat(r.id.Hosts, hosts)
	r.current = nil
}

// HalfLife returns when a certificate of this package should be renewed.
func HalfLife(cert *x509.Certificate) time.Time {
	issued := cert.NotBefore.Add(backdate)
	return issued.Add(cert.NotAfter.Sub(issued) / 2)
}

func serial() *big.Int {
	n, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		panic("pki: the system has no randomness: " + err.Error())
	}
	return n
}

func encodeCert(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode a key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), nil
}
