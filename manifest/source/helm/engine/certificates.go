package engine

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"text/template"
	"time"

	"filippo.io/keygen"
)

// pemLine is the length of a full line in a PEM block, with its line break.
const pemLine = 65

// Nothing renews a chart's certificates, so they ignore the lifetime that the chart asks for.
var (
	notBefore = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	notAfter  = time.Date(2120, 1, 1, 0, 0, 0, 0, time.UTC)
)

// certificate has the fields of sprig's type.
type certificate struct{ Cert, Key string }

// certificateRequest holds the arguments of any function that generates a certificate.
type certificateRequest struct {
	name       string
	ips, hosts []any
	isCA       bool
	issuer     *certificate // nil if the certificate signs itself
	key        *string      // nil if the key is generated too
}

func (g *generator) certificateFunctions() template.FuncMap {
	return template.FuncMap{
		"genPrivateKey":   g.privateKey,
		"buildCustomCert": customCertificate,
		"genCA": func(name string, _ int) (certificate, error) {
			return g.certificate(certificateRequest{name: name, isCA: true})
		},
		"genCAWithKey": func(name string, _ int, key string) (certificate, error) {
			return g.certificate(certificateRequest{name: name, isCA: true, key: &key})
		},
		"genSelfSignedCert": func(name string, ips, hosts []any, _ int) (certificate, error) {
			return g.certificate(certificateRequest{name: name, ips: ips, hosts: hosts})
		},
		"genSelfSignedCertWithKey": func(name string, ips, hosts []any, _ int, key string) (certificate, error) {
			return g.certificate(certificateRequest{name: name, ips: ips, hosts: hosts, key: &key})
		},
		"genSignedCert": func(name string, ips, hosts []any, _ int, ca certificate) (certificate, error) {
			return g.certificate(certificateRequest{name: name, ips: ips, hosts: hosts, issuer: &ca})
		},
		"genSignedCertWithKey": func(
			name string, ips, hosts []any, _ int, ca certificate, key string,
		) (certificate, error) {
			return g.certificate(certificateRequest{name: name, ips: ips, hosts: hosts, issuer: &ca, key: &key})
		},
	}
}

func (g *generator) privateKey(algorithm string) (string, error) {
	c := g.newCall("genPrivateKey")
	var key crypto.Signer
	var err error
	switch algorithm {
	case "", "rsa":
		algorithm = "rsa"
		key, err = c.rsaKey(4096)
	case "ecdsa":
		key, err = keygen.ECDSA(elliptic.P256(), c.bytes(32))
	case "ed25519":
		key = ed25519.NewKeyFromSeed(c.bytes(ed25519.SeedSize))
	default:
		err = errors.New("the type must be rsa, ecdsa or ed25519")
	}
	if err != nil {
		return "", err
	}
	text, err := encodeKey(key)
	return c.returns(text, algorithm), err
}

// rsaKey returns an RSA key. That takes up to seconds, so a rendering without the cluster key gets an ECDSA key.
func (c *call) rsaKey(bits int) (crypto.Signer, error) {
	if c.isKeyed {
		return keygen.RSA(bits, c.bytes(32))
	}
	return keygen.ECDSA(elliptic.P256(), c.bytes(32))
}

func (g *generator) certificate(request certificateRequest) (out certificate, err error) {
	c := g.newCall(map[bool]string{true: "genCA", false: "genCert"}[request.isCA])
	var key crypto.Signer
	if request.key != nil {
		key, err = parseKey(*request.key)
	} else {
		key, err = c.rsaKey(2048)
	}
	if err != nil {
		return out, err
	}
	subject, err := request.template(c)
	if err != nil {
		return out, err
	}
	issuer, issuerKey, inputs := subject, key, ""
	if request.issuer != nil {
		if issuer, issuerKey, err = request.issuer.parse(); err != nil {
			return out, err
		}
		inputs = request.issuer.Key
	}
	der, err := x509.CreateCertificate(nil, subject, issuer, key.Public(), issuerKey) // nil: a deterministic signature
	if err != nil {
		return out, err
	}
	out.Cert = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	c.returns(out.Cert, "certificate", request.name, request.ips, request.hosts, issuer.Subject.CommonName)
	if out.Key, err = encodeKey(key); request.key == nil {
		c.returns(out.Key, "key")
	} else {
		inputs += *request.key
	}
	g.follow(inputs, c.results[0].marks[0])
	return out, err
}

// template returns the fields that sprig sets, and a key id, so that it does not depend on Go's default.
func (r certificateRequest) template(c *call) (*x509.Certificate, error) {
	t := &x509.Certificate{
		SerialNumber:          new(big.Int).SetBytes(c.bytes(16)),
		Subject:               pkix.Name{CommonName: r.name},
		NotBefore:             notBefore,
		NotAfter:              notAfter,
		KeyUsage:              x509.KeyUsageKeyEncipherment | x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
		IsCA:                  r.isCA,
	}
	if r.isCA {
		t.KeyUsage |= x509.KeyUsageCertSign
		t.SubjectKeyId = c.bytes(20)
	}
	for _, ip := range r.ips {
		parsed := net.ParseIP(fmt.Sprint(ip))
		if parsed == nil {
			return nil, errors.New("invalid IP address")
		}
		t.IPAddresses = append(t.IPAddresses, parsed)
	}
	for _, host := range r.hosts {
		name, ok := host.(string)
		if !ok {
			return nil, errors.New("a name is not a string")
		}
		t.DNSNames = append(t.DNSNames, name)
	}
	return t, nil
}

func customCertificate(encodedCert, encodedKey string) (certificate, error) {
	cert, errCert := base64.StdEncoding.DecodeString(encodedCert)
	key, errKey := base64.StdEncoding.DecodeString(encodedKey)
	c := certificate{Cert: string(cert), Key: string(key)}
	_, _, err := c.parse()
	return c, errors.Join(errCert, errKey, err)
}

func (c certificate) parse() (*x509.Certificate, crypto.Signer, error) {
	block, _ := pem.Decode([]byte(c.Cert))
	if block == nil {
		return nil, nil, errors.New("invalid certificate")
	}
	parsed, errCert := x509.ParseCertificate(block.Bytes)
	key, errKey := parseKey(c.Key)
	return parsed, key, errors.Join(errCert, errKey)
}

func parseKey(text string) (crypto.Signer, error) {
	if block, _ := pem.Decode([]byte(text)); block != nil {
		switch block.Type {
		case "RSA PRIVATE KEY":
			return x509.ParsePKCS1PrivateKey(block.Bytes)
		case "EC PRIVATE KEY":
			return x509.ParseECPrivateKey(block.Bytes)
		}
		key, _ := x509.ParsePKCS8PrivateKey(block.Bytes) // nil on an error
		if signer, ok := key.(crypto.Signer); ok {
			return signer, nil
		}
	}
	return nil, errors.New("invalid key")
}

func encodeKey(key crypto.Signer) (text string, err error) {
	block := &pem.Block{Type: "PRIVATE KEY"}
	switch key := key.(type) {
	case *rsa.PrivateKey:
		block.Type, block.Bytes = "RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(key)
	case *ecdsa.PrivateKey:
		block.Type = "EC PRIVATE KEY"
		block.Bytes, err = x509.MarshalECPrivateKey(key)
	default:
		block.Bytes, err = x509.MarshalPKCS8PrivateKey(key)
	}
	return string(pem.EncodeToMemory(block)), err
}
