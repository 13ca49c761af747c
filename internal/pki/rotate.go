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

// A rotation has two steps, and each creates a new generation of the CA.
//
// NextGeneration creates a new key, which signs from then on. The previous CA signs a certificate for that key (the
// cross-signed certificate), and the previous CA's key is deleted. Until FinalGeneration, certificates of both CAs are
// valid. Hosts that know both CAs accept certificates from either. Hosts that know only the previous CA trust the new
// one through the cross-signed certificate, which is appended to every certificate. So the hosts may learn of the new
// CA in any order.
//
// FinalGeneration stops trusting the previous CA.

var (
	// ErrRotating means that a rotation cannot begin, because one is under way.
	ErrRotating = errors.New("a CA rotation is already in progress: check it with `mainstay ca status`, " +
		"and complete it with `mainstay ca finish`")
	// ErrNotRotating means that there is no rotation to finish.
	ErrNotRotating = errors.New("no CA rotation is in progress: start one with `mainstay ca rotate`")
)

// NextGeneration returns the successor of this CA in the form of Export. It changes nothing.
func (ca *CA) NextGeneration() (certPEM, keyPEM []byte, err error) {
	current := ca.current.Load()
	if current.previous != nil {
		return nil, nil, ErrRotating
	}
	next, err := newCAGeneration(ca.clock())
	if err != nil {
		return nil, nil, err
	}
	next.generation = max(current.generation, 1) + 1 // the store may already hold generation 1
	next.previous = current.cert
	next.pastPins = current.pastPins
	if next.crossSigned, err = crossSign(next.cert, current); err != nil {
		return nil, nil, fmt.Errorf("rotate the cluster CA: %w", err)
	}
	return exportPEM(next)
}

// FinalGeneration returns this CA without the previous CA, in the form of Export. It changes nothing.
func (ca *CA) FinalGeneration() (certPEM, keyPEM []byte, err error) {
	current := ca.current.Load()
	if current.previous == nil {
		return nil, nil, ErrNotRotating
	}
	past := append(slices.Clone(current.pastPins), pinOf(current.previous))
	return exportPEM(&caGeneration{
		generation: current.generation + 1,
		cert:       current.cert,
		key:        current.key,
		pastPins:   past,
	})
}

// FirstGeneration returns this CA as the first generation for a store that has no CA yet.
func (ca *CA) FirstGeneration() (certPEM, keyPEM []byte, err error) {
	first := *ca.current.Load()
	first.generation = max(first.generation, 1)
	return exportPEM(&first)
}

// Export returns CertPEM and the key of the same generation, for other servers and for backups. The key gives full
// control of the cluster.
func (ca *CA) Export() (certPEM, keyPEM []byte, err error) { return exportPEM(ca.current.Load()) }

func exportPEM(gen *caGeneration) (certPEM, keyPEM []byte, err error) {
	key, err := gen.keyPEM()
	return gen.certPEM(), key, err
}

// Adopt replaces this CA with a result of NextGeneration, FinalGeneration or FirstGeneration, possibly from another
// server, and writes it to disk. It ignores a generation that is not newer, because replaying the Raft log delivers old
// generations.
func (ca *CA) Adopt(certPEM, keyPEM []byte) (adopted bool, err error) {
	next, err := parseCA(certPEM, keyPEM)
	if err != nil {
		return false, fmt.Errorf("adopt the cluster CA: %w", err)
	}
	ca.adoptMu.Lock()
	defer ca.adoptMu.Unlock()
	if next.generation <= ca.current.Load().generation {
		return false, nil
	}
	if err := next.save(ca.dir); err != nil {
		return false, fmt.Errorf("adopt the cluster CA: %w", err)
	}
	ca.use(next)
	return true, nil
}

// PreviousPin returns the pin of the CA that this one replaces; "" unless a rotation is under way.
func (ca *CA) PreviousPin() string {
	if previous := ca.current.Load().previous; previous != nil {
		return pinOf(previous)
	}
	return ""
}

// KnowsPin reports whether the pin belongs to this CA or to an earlier CA of the cluster.
func (ca *CA) KnowsPin(pin string) bool {
	return pin == ca.Pin() || pin == ca.PreviousPin() || slices.Contains(ca.current.Load().pastPins, pin)
}

// IsIssuerOf reports whether leaf was signed by the current CA rather than the previous one.
func (ca *CA) IsIssuerOf(leaf *x509.Certificate) bool {
	return leaf.CheckSignatureFrom(ca.current.Load().cert) == nil
}

// newCAGeneration creates a new CA. Its name is unique, so that users can tell it from others in a chain.
func newCAGeneration(now time.Time) (*caGeneration, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create the cluster CA: %w", err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, fmt.Errorf("create the cluster CA: %w", err)
	}
	sum := sha256.Sum256(public)
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "mainstay " + ShortPin(pinEncoding.EncodeToString(sum[:]))},
		IsCA:                  true,
		BasicConstraintsValid: true,
		NotBefore:             now.Add(-backdate),
		NotAfter:              now.Add(caLifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	cert, err := createCertificate(template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create the cluster CA: %w", err)
	}
	return &caGeneration{cert: cert, key: key}, nil
}

// crossSign returns a certificate for the new CA's key that is signed by the previous CA. It expires when the previous
// CA does.
func crossSign(cert *x509.Certificate, issuer *caGeneration) (*x509.Certificate, error) {
	template := &x509.Certificate{
		Subject:               cert.Subject,
		IsCA:                  true,
		BasicConstraintsValid: true,
		NotBefore:             cert.NotBefore,
		NotAfter:              issuer.cert.NotAfter,
		KeyUsage:              cert.KeyUsage,
	}
	return createCertificate(template, issuer.cert, cert.PublicKey, issuer.key)
}

func createCertificate(
	template, parent *x509.Certificate, public any, key *ecdsa.PrivateKey,
) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}
