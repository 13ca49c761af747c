// Package pki is the cluster's certificate authority (CA). Its key signs the certificates of servers, nodes and
// readers. The package also builds the TLS configurations that use these certificates. It makes no network requests: a
// node passes in a function that gets its certificate signed. Start at Open for the CA, and at OpenNodeCertificate for
// a node's certificate.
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
	caLifetime   = 10 * 365 * 24 * time.Hour
	leafLifetime = 90 * 24 * time.Hour
	// backdate makes certificates valid immediately for a host whose clock is behind.
	backdate = time.Hour
)

// CA is the cluster's certificate authority. It is safe for concurrent use.
type CA struct {
	dir   Dir
	clock func() time.Time
	// Life is the lifetime of the certificates that the CA signs; 0 means 90 days. Set it before first use.
	Life time.Duration

	adoptMu sync.Mutex // keeps the file on disk and the current field in sync
	current atomic.Pointer[caGeneration]
}

func newCA(dir Dir, gen *caGeneration, clock func() time.Time) *CA {
	ca := &CA{dir: dir, clock: clock}
	ca.use(gen)
	return ca
}

// use makes gen the current generation.
func (ca *CA) use(gen *caGeneration) {
	gen.bundleHash = hashBundle(gen.trustPEM())
	ca.current.Store(gen)
}

// Identity is the subject of a certificate.
type Identity struct {
	Name  string   // CommonName
	Group string   // Organization
	Hosts []string // names and addresses for the subject alternative names
	// Machine distinguishes hosts that have used the same name at different times. It is the subject's SerialNumber,
	// and may be empty.
	Machine string
}

// Open is like Dir.Open without a key.
func Open(dir string, clock func() time.Time) (*CA, error) { return Dir{Path: dir}.Open(clock) }

// Open reads the CA in dir, or creates a new one there. Only the owner can read the file, authority.pem.
func (dir Dir) Open(clock func() time.Time) (*CA, error) {
	gen, _, err := loadCA(dir)
	if errors.Is(err, fs.ErrNotExist) {
		gen, err = migrateLegacyCA(dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return createCA(dir, clock)
	}
	if err != nil {
		return nil, fmt.Errorf("read the cluster CA: %w", err)
	}
	return newCA(dir, gen, clock), nil
}

func createCA(dir Dir, clock func() time.Time) (*CA, error) {
	gen, err := newCAGeneration(clock())
	if err != nil {
		return nil, err
	}
	if err := gen.save(dir); err != nil {
		return nil, fmt.Errorf("create the cluster CA: %w", err)
	}
	return newCA(dir, gen, clock), nil
}

// CertPEM returns all certificates of the CA, for other servers and for backups. The signing certificate comes first.
// During a rotation, the cross-signed certificate and the previous CA's certificate follow.
func (ca *CA) CertPEM() []byte { return ca.current.Load().certPEM() }

// TrustPEM returns the certificates that peers must trust. The signing certificate comes first.
func (ca *CA) TrustPEM() []byte { return ca.current.Load().trustPEM() }

// BundleHash returns a short digest of TrustPEM.
func (ca *CA) BundleHash() string { return ca.current.Load().bundleHash }

// Expires returns when the signing certificate expires.
func (ca *CA) Expires() time.Time { return ca.current.Load().cert.NotAfter }

// Pool returns the trusted roots: the CA's certificate and, during a rotation, the previous CA's.
func (ca *CA) Pool() *x509.CertPool { return poolOf(ca.trusted()) }

func (ca *CA) trusted() []*x509.Certificate { return ca.current.Load().trusted() }

// Issue creates a key and signs a certificate for it, for clients and servers. During a rotation the cross-signed
// certificate is appended.
func (ca *CA) Issue(id Identity) (certPEM, keyPEM []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("issue a certificate for %s: %w", id.Name, err)
	}
	if certPEM, err = ca.current.Load().sign(ca.template(id), key.Public()); err != nil {
		return nil, nil, err
	}
	keyPEM, err = encodeKey(key)
	return certPEM, keyPEM, err
}

// Sign signs a certificate for the key in a request. It ignores the rest of the request: the subject is id. During a
// rotation the cross-signed certificate is appended.
func (ca *CA) Sign(requestPEM []byte, id Identity) (certPEM []byte, err error) {
	block, _ := pem.Decode(requestPEM)
	if block == nil || block.Type != csrBlockType {
		return nil, ErrInvalidCSR
	}
	request, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil || request.CheckSignature() != nil {
		return nil, ErrInvalidCSR
	}
	return ca.current.Load().sign(ca.template(id), request.PublicKey)
}

// template returns the unsigned certificate for id.
func (ca *CA) template(id Identity) *x509.Certificate {
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: id.Name, Organization: []string{id.Group}, SerialNumber: id.Machine},
		NotBefore:   ca.clock().Add(-backdate),
		NotAfter:    ca.clock().Add(cmp.Or(ca.Life, leafLifetime)),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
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

func (gen *caGeneration) sign(template *x509.Certificate, key crypto.PublicKey) ([]byte, error) {
	cert, err := createCertificate(template, gen.cert, key, gen.key)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate for %s: %w", template.Subject.CommonName, err)
	}
	return encodeCerts(cert, gen.crossSigned), nil
}

// IssueRenewing returns a certificate for id that renews itself halfway through its lifetime.
func (ca *CA) IssueRenewing(id Identity) *RenewingCertificate {
	r := &RenewingCertificate{ca: ca, id: id}
	r.credentials = credentials{trusted: ca.trusted, certificate: r.Certificate}
	return r
}

// RenewingCertificate is a self-renewing certificate for a process that holds the CA. It never expires while the
// process runs. It is safe for concurrent use.
type RenewingCertificate struct {
	credentials
	ca *CA

	mu      sync.Mutex
	id      Identity         // guarded by mu
	current *tls.Certificate // guarded by mu
	issuer  *caGeneration    // the CA generation that signed current; guarded by mu
}

// Certificate returns the current certificate, followed by the CA's certificates. A joining host needs those, because
// it has only the CA's pin.
func (r *RenewingCertificate) Certificate() (*tls.Certificate, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	gen := r.ca.current.Load()
	if r.current != nil && r.issuer == gen && r.ca.clock().Before(RenewalTime(r.current.Leaf)) {
		return r.current, nil
	}
	certPEM, keyPEM, err := r.ca.Issue(r.id)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(append(certPEM, gen.trustPEM()...), keyPEM)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate for %s: %w", r.id.Name, err)
	}
	r.current, r.issuer = &pair, gen
	return r.current, nil
}

// AddHosts adds names and addresses to the certificate, starting with the next handshake.
func (r *RenewingCertificate) AddHosts(hosts ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.id.Hosts = slices.Concat(r.id.Hosts, hosts)
	r.current = nil
}

// RenewalTime returns when a certificate issued by this package should be renewed.
func RenewalTime(cert *x509.Certificate) time.Time {
	issued := cert.NotBefore.Add(backdate)
	return issued.Add(cert.NotAfter.Sub(issued) / 2)
}

// encodeCerts returns certificates as PEM. It skips those that are nil.
func encodeCerts(certs ...*x509.Certificate) (out []byte) {
	for _, cert := range certs {
		if cert != nil {
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
		}
	}
	return out
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode a key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), nil
}
