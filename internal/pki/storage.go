package pki

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
)

const (
	// caFile holds the whole CA, so that its certificates and its key are replaced atomically.
	caFile = "authority.pem"
	// These headers of the key's PEM block hold the generation, and the pins of earlier CAs.
	generationHeader = "Generation"
	pastHeader       = "Past"
)

// caGeneration is one generation of the CA. It is never modified once it is in use.
type caGeneration struct {
	generation uint64 // 0 until the CA is saved in the store
	cert       *x509.Certificate
	key        *ecdsa.PrivateKey
	// crossSigned is a certificate for cert's key, signed by the previous CA. With it, hosts that trust only the
	// previous CA can verify what cert has signed. crossSigned and previous are nil unless a rotation is under way.
	crossSigned, previous *x509.Certificate
	pastPins              []string // pins of earlier CAs
	bundleHash            string   // computed once, because every agent's poll needs it
}

// parseCA parses the output of Export.
func parseCA(certPEM, keyPEM []byte) (*caGeneration, error) {
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, err
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return nil, errors.New("the key is not an ECDSA key")
	}
	gen := &caGeneration{cert: pair.Leaf, key: key}
	if err := gen.readHeaders(keyPEM); err != nil {
		return nil, err
	}
	switch len(pair.Certificate) {
	case 1:
		return gen, nil
	case 3:
		if gen.crossSigned, err = x509.ParseCertificate(pair.Certificate[1]); err != nil {
			return nil, err
		}
		gen.previous, err = x509.ParseCertificate(pair.Certificate[2])
		return gen, err
	}
	return nil, fmt.Errorf("found %d certificates, expected one, or three during a rotation", len(pair.Certificate))
}

// readHeaders reads the headers of the key's PEM block.
func (gen *caGeneration) readHeaders(keyPEM []byte) (err error) {
	for block, rest := pem.Decode(keyPEM); block != nil; block, rest = pem.Decode(rest) {
		if past := block.Headers[pastHeader]; past != "" {
			gen.pastPins = strings.Split(past, ",")
		}
		if text := block.Headers[generationHeader]; text != "" {
			gen.generation, err = strconv.ParseUint(text, 10, 64)
		}
	}
	return err
}

// trusted returns the certificates that peers must trust. The signing certificate comes first.
func (gen *caGeneration) trusted() []*x509.Certificate {
	if gen.previous == nil {
		return []*x509.Certificate{gen.cert}
	}
	return []*x509.Certificate{gen.cert, gen.previous}
}

func (gen *caGeneration) trustPEM() []byte { return encodeCerts(gen.cert, gen.previous) }

func (gen *caGeneration) certPEM() []byte {
	return encodeCerts(gen.cert, gen.crossSigned, gen.previous)
}

func (gen *caGeneration) keyPEM() ([]byte, error) {
	plain, err := encodeKey(gen.key)
	if err != nil || gen.generation == 0 {
		return plain, err
	}
	block, _ := pem.Decode(plain)
	block.Headers = map[string]string{generationHeader: strconv.FormatUint(gen.generation, 10)}
	if len(gen.pastPins) > 0 {
		block.Headers[pastHeader] = strings.Join(gen.pastPins, ",")
	}
	return pem.EncodeToMemory(block), nil
}

// Dir is the directory of a CA.
type Dir struct {
	Path string
	Key  *agekey.Key // encrypts the CA's file; may be nil
}

// save writes the CA to dir.
func (gen *caGeneration) save(dir Dir) error {
	key, err := gen.keyPEM()
	if err != nil {
		return err
	}
	content, err := dir.Key.EncryptBytes(append(gen.certPEM(), key...))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir.Path, 0o700); err != nil {
		return err
	}
	return atomicfile.ReplaceFile(filepath.Join(dir.Path, caFile), content)
}

// loadCA reads what save wrote, and returns whom it is encrypted for. The error is fs.ErrNotExist if dir has no caFile.
func loadCA(dir Dir) (gen *caGeneration, recipients []string, err error) {
	path := filepath.Join(dir.Path, caFile)
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, err
	}
	bundle, recipients, err := dir.Key.DecryptBytes(content)
	if err == nil {
		gen, err = parseCA(bundle, bundle)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	return gen, recipients, nil
}

// Encrypt rewrites the CA's file, unless it is encrypted for exactly the recipients of the directory's key. It removes
// the copies that a crash may have left behind.
func (ca *CA) Encrypt() error {
	ca.adoptMu.Lock()
	defer ca.adoptMu.Unlock()
	gen, recipients, err := loadCA(ca.dir)
	if err == nil && !ca.dir.Key.Matches(recipients) {
		err = gen.save(ca.dir)
	}
	if err == nil {
		err = errors.Join(
			os.RemoveAll(filepath.Join(ca.dir.Path, caFile+".tmp")),
			os.RemoveAll(filepath.Join(ca.dir.Path, "ca.key")))
	}
	if err != nil {
		return fmt.Errorf("encrypt the cluster CA: %w", err)
	}
	return nil
}

// Exists reports whether there is a CA in dir.
func Exists(dir string) bool {
	for _, name := range []string{caFile, "ca.crt"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return true
		}
	}
	return false
}

// migrateLegacyCA reads a CA from ca.crt and ca.key, where early versions kept it, and moves it to caFile.
func migrateLegacyCA(d Dir) (*caGeneration, error) {
	dir := d.Path
	cert, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		return nil, err
	}
	key, err := os.ReadFile(filepath.Join(dir, "ca.key"))
	if err != nil {
		return nil, fmt.Errorf("the key for %s is missing: %w", filepath.Join(dir, "ca.crt"), errors.New(err.Error()))
	}
	gen, err := parseCA(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, "ca.crt"), err)
	}
	if err := gen.save(d); err != nil {
		return nil, err
	}
	return gen, errors.Join(os.Remove(filepath.Join(dir, "ca.crt")), os.Remove(filepath.Join(dir, "ca.key")))
}

// Install writes to dir a CA that another server has exported.
func (dir Dir) Install(certPEM, keyPEM []byte, clock func() time.Time) (*CA, error) {
	gen, err := parseCA(certPEM, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("install the cluster CA: %w", err)
	}
	if err := gen.save(dir); err != nil {
		return nil, fmt.Errorf("install the cluster CA: %w", err)
	}
	return newCA(dir, gen, clock), nil
}
