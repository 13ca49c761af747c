package issuer

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"

	"filippo.io/keygen"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const pkcs8Type = "PRIVATE KEY"

var curves = map[int]elliptic.Curve{256: elliptic.P256(), 384: elliptic.P384(), 521: elliptic.P521()}

// keyType returns the algorithm and size of a key, with their defaults.
func keyType(spec certapi.PrivateKeySpec) (algorithm string, size int) {
	switch spec.Algorithm {
	case certapi.KeyECDSA:
		return certapi.KeyECDSA, cmp.Or(int(spec.Size), 256)
	case certapi.KeyEd25519:
		return certapi.KeyEd25519, 0
	}
	return certapi.KeyRSA, cmp.Or(int(spec.Size), 2048)
}

func hasType(key crypto.Signer, spec certapi.PrivateKeySpec) bool {
	algorithm, size := keyType(spec)
	switch key := key.(type) {
	case *rsa.PrivateKey:
		return algorithm == certapi.KeyRSA && key.N.BitLen() == size
	case *ecdsa.PrivateKey:
		return algorithm == certapi.KeyECDSA && key.Curve == curves[size]
	}
	return algorithm == certapi.KeyEd25519
}

// keyFor returns the key for the next certificate. A CA keeps its key unless it asks for rotation, so that what it has
// signed stays valid. For the same reason, the first key of a self-signed CA derives from the cluster key.
func (m *manager) keyFor(t *task) (crypto.Signer, error) {
	spec := t.Spec.PrivateKey
	isKept := spec.RotationPolicy == certapi.RotationNever || spec.RotationPolicy == "" && t.Spec.IsCA
	if isKept && t.secret != nil {
		if key, err := parseKey(t.secret.Data[corev1.TLSPrivateKeyKey]); err == nil && hasType(key, spec) {
			return key, nil
		}
	}
	algorithm, size := keyType(spec)
	seed := randomSeed()
	cluster := tables.Cluster(m.store.View())
	if isKept && t.Spec.IsCA && t.signer.Spec.SelfSigned != nil && cluster != nil && cluster.Status.ClusterKey != "" {
		clusterKey := m.Keys.Get(cluster.Status.ClusterKey)
		if clusterKey == nil {
			return nil, errors.New("the leader has not read the cluster key: check its access to the repository")
		}
		seed = clusterKey.Derive("certificate authority", t.Namespace, t.Spec.SecretName, fmt.Sprint(algorithm, size))
	}
	return generateKey(algorithm, size, seed)
}

func randomSeed() []byte {
	seed := make([]byte, ed25519.SeedSize)
	rand.Read(seed)
	return seed
}

func generateKey(algorithm string, size int, seed []byte) (crypto.Signer, error) {
	switch algorithm {
	case certapi.KeyECDSA:
		return keygen.ECDSA(curves[size], seed)
	case certapi.KeyEd25519:
		return ed25519.NewKeyFromSeed(seed), nil
	}
	return keygen.RSA(size, seed)
}

func usesPKCS8(spec certapi.PrivateKeySpec) bool {
	return spec.Encoding == certapi.EncodingPKCS8 || spec.Algorithm == certapi.KeyEd25519
}

// encodeKey encodes a key of generateKey, which cannot fail.
func encodeKey(key crypto.Signer, spec certapi.PrivateKeySpec) *pem.Block {
	if key, ok := key.(*rsa.PrivateKey); ok && !usesPKCS8(spec) {
		return &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
	}
	if key, ok := key.(*ecdsa.PrivateKey); ok && !usesPKCS8(spec) {
		der, _ := x509.MarshalECPrivateKey(key)
		return &pem.Block{Type: "EC PRIVATE KEY", Bytes: der}
	}
	der, _ := x509.MarshalPKCS8PrivateKey(key)
	return &pem.Block{Type: pkcs8Type, Bytes: der}
}

// parseKey returns the first private key in PEM text. Its error quotes nothing.
func parseKey(text []byte) (crypto.Signer, error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
			return key, nil
		}
		if key, err := x509.ParseECPrivateKey(block.Bytes); err == nil {
			return key, nil
		}
		key, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
		if signer, ok := key.(crypto.Signer); ok {
			return signer, nil
		}
	}
	return nil, errors.New("is not a private key in PEM")
}

func parseCertificates(text []byte) (all []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, c)
		}
	}
	return all
}

func encodeCertificates(all []*x509.Certificate) (text []byte) {
	for _, c := range all {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}

func (t *task) subject() pkix.Name {
	s := &t.Spec.Subject
	return pkix.Name{
		CommonName:         t.Spec.CommonName,
		Organization:       s.Organizations,
		OrganizationalUnit: s.OrganizationalUnits,
		Country:            s.Countries,
		Province:           s.Provinces,
		Locality:           s.Localities,
		StreetAddress:      s.StreetAddresses,
		PostalCode:         s.PostalCodes,
		SerialNumber:       s.SerialNumber,
	}
}

func (t *task) template() *x509.Certificate {
	c := &x509.Certificate{
		Subject:               t.subject(),
		DNSNames:              t.Spec.DNSNames,
		EmailAddresses:        t.Spec.EmailAddresses,
		NotBefore:             t.now,
		NotAfter:              t.now.Add(certapi.DefaultCertificateDuration),
		IsCA:                  t.Spec.IsCA,
		BasicConstraintsValid: true,
	}
	c.KeyUsage, c.ExtKeyUsage = t.KeyUsages()
	if d := t.Spec.Duration; d != nil {
		c.NotAfter = t.now.Add(d.Duration)
	}
	for _, text := range t.Spec.IPAddresses {
		c.IPAddresses = append(c.IPAddresses, net.ParseIP(text))
	}
	for _, text := range t.Spec.URIs {
		u, _ := url.Parse(text) // validation has checked it
		c.URIs = append(c.URIs, u)
	}
	return c
}

// sign issues a certificate with a self-signed or CA issuer.
func (t *task) sign(key crypto.Signer) outcome {
	template := t.template()
	parent, parentKey := template, key
	if ca := t.signer.Spec.CA; ca != nil {
		var err error
		if parentKey, err = parseKey(t.signer.caValue(corev1.TLSPrivateKeyKey)); err != nil {
			return failed("tls.key of the issuer's Secret " + err.Error())
		}
		parent = t.signer.chain[0]
		template.CRLDistributionPoints = ca.CRLDistributionPoints
		template.OCSPServer, template.IssuingCertificateURL = ca.OCSPServers, ca.IssuingCertificateURLs
	} else {
		template.CRLDistributionPoints = t.signer.Spec.SelfSigned.CRLDistributionPoints
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), parentKey)
	if err != nil {
		return failed("cannot sign: " + err.Error())
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return failed("the certificate would be invalid: " + display.OneLine(err.Error()))
	}
	chain := chainFrom(leaf, t.signer.chain)
	root := chain[len(chain)-1:]
	if len(chain) > 1 && bytes.Equal(root[0].RawSubject, root[0].RawIssuer) { // clients have the root already
		chain = chain[:len(chain)-1]
	}
	return outcome{chain: chain, root: root}
}

// chainFrom returns leaf, followed by those candidates that lead from it towards a root.
func chainFrom(leaf *x509.Certificate, candidates []*x509.Certificate) []*x509.Certificate {
	chain := []*x509.Certificate{leaf}
	for _, c := range candidates {
		if bytes.Equal(chain[len(chain)-1].RawIssuer, c.RawSubject) && !slices.ContainsFunc(chain, c.Equal) {
			chain = append(chain, c)
		}
	}
	return chain
}
