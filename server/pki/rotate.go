package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"
	"time"
)

// A rotation has two steps, and each makes a new generation of the CA.
//
// Next makes a new key, which signs from then on. The former CA signs a certificate for that key (the bridge), and its
// own key is deleted. Until Last, certificates of both CAs are valid. Machines that know both trust either. Machines
// that know only the former CA trust the new one through the bridge, which is appended to every certificate. So the
// machines may learn of the new CA in any order.
//
// Last ends the trust in the former CA.

var (
	// ErrRotating means that a rotation cannot begin, because one is under way.
	ErrRotating = errors.New("the authority is being rotated already: " +
		"`mainstay ca status` says how far that is, `mainstay ca finish` ends it")
	// ErrNotRotating means that there is no rotation to end.
	ErrNotRotating = errors.New("the authority is not being rotated: `mainstay ca rotate` begins that")
)

// Next returns the successor of this CA in the form of CertPEM and KeyPEM. It changes nothing.
func (a *Authority) Next() (certPEM, keyPEM []byte, err error) {
	now := a.now.Load()
	if now.former != nil {
		return nil, nil, ErrRotating
	}
	next, err := newMaterial(a.clock())
	if err != nil {
		return nil, nil, err
	}
	next.generation = max(now.generation, 1) + 1 // a store may hold the first generation before this server adopts it
	next.former = now.cert
	next.past = now.past
	if next.bridge, err = certifyAuthority(next.cert, now); err != nil {
		return nil, nil, fmt.Errorf("rotate the cluster's authority: %w", err)
	}
	return exported(next)
}

// Last returns this CA without the former one, in the form of CertPEM and KeyPEM. It changes nothing.
func (a *Authority) Last() (certPEM, keyPEM []byte, err error) {
	now := a.now.Load()
	if now.former == nil {
		return nil, nil, ErrNotRotating
	}
	past := append(slices.Clone(now.past), pinOf(now.former))
	return exported(&material{
		generation: now.generation + 1,
		cert:       now.cert,
		key:        now.key,
		past:       past,
	})
}

// First returns this CA as the first generation for a store that has none.
func (a *Authority) First() (certPEM, keyPEM []byte, err error) {
	first := *a.now.Load()
	first.generation = max(first.generation, 1)
	return exported(&first)
}

// Export returns CertPEM and KeyPEM of the same generation.
func (a *Authority) Export() (certPEM, keyPEM []byte, err error) { return exported(a.now.Load()) }

func exported(m *material) (certPEM, keyPEM []byte, err error) {
	key, err := m.keyPEM()
	return m.certPEM(), key, err
}

// Adopt replaces this CA with a result of Next, Last or First, possibly from another server, and writes it to disk. It
// ignores a generation that is not newer, because log replay delivers old ones.
func (a *Authority) Adopt(certPEM, keyPEM []byte) (adopted bool, err error) {
	next, err := parse(certPEM, keyPEM)
	if err != nil {
		return false, fmt.Errorf("adopt the cluster's authority: %w", err)
	}
	a.adopting.Lock()
	defer a.adopting.Unlock()
	if next.generation <= a.now.Load().generation {
		return false, nil
	}
	if err := next.keep(a.dir); err != nil {
		return false, fmt.Errorf("adopt the cluster's authority: %w", err)
	}
	a.now.Store(next)
	return true, nil
}

// Former returns the pin of the CA that this one replaces; "" unless a rotation is under way.
func (a *Authority) Former() string {
	if former := a.now.Load().former; former != nil {
		return pinOf(former)
	}
	return ""
}

// Knows reports whether the pin is that of this CA or of an earlier one.
func (a *Authority) Knows(pin string) bool {
	return pin == a.Pin() || pin == a.Former() || slices.Contains(a.now.Load().past, pin)
}

// Signed reports whether leaf was signed by the current CA rather than the former one.
func (a *Authority) Signed(leaf *x509.Certificate) bool {
	return leaf.CheckSignatureFrom(a.now.Load().cert) == nil
}

// newMaterial makes a new CA. Its name is unique, so that people can tell it from others in a chain.
func newMaterial(now time.Time) (*material, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make the cluster's authority: %w", err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, fmt.Errorf("make the cluster's authority: %w", err)
	}
	sum := sha256.Sum256(public)
	template := &x509.Certificate{
		SerialNumber:          serial(),
		Subject:               pkix.Name{CommonName: "mainstay " + Short(pinEncoding.EncodeToString(sum[:]))},
		IsCA:                  true,
		BasicConstraintsValid: true,
		NotBefore:             now.Add(-backdate),
		NotAfter:              now.Add(authorityLife),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	cert, err := signed(template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("make the cluster's authority: %w", err)
	}
	return &material{cert: cert, key: key}, nil
}

// certifyAuthority returns the bridge: the new CA's certificate, signed by the former one and valid no longer than
// that.
func certifyAuthority(cert *x509.Certificate, by *material) (*x509.Certificate, error) {
	template := &x509.Certificate{
		SerialNumber:          serial(),
		Subject:               cert.Subject,
		IsCA:                  true,
		BasicConstraintsValid: true,
		NotBefore:             cert.NotBefore,
		NotAfter:              by.cert.NotAfter,
		KeyUsage:              cert.KeyUsage,
	}
	return signed(template, by.cert, cert.PublicKey, by.key)
}

func signed(template, parent *x509.Certificate, public any, key *ecdsa.PrivateKey) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}
