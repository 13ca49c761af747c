//go:build integration

package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// acmeAddress is where the test's CA listens, on its cluster's host.
const acmeAddress = "127.0.0.1:14000"

// acmeHost resolves to the local machine everywhere, so no DNS server is queried.
const acmeHost = "localhost"

// acmeSettings holds cluster settings that use the test CA.
const acmeSettings = `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: test}
spec:
  certificates: {authority: "https://` + acmeAddress + `/dir", contact: ops@example.com, acceptTerms: true}
`

// acmeIngress returns an Ingress that needs a certificate from the test CA.
func acmeIngress(service string) string {
	return fmt.Sprintf(`apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: signed}
spec:
  tls: [{hosts: [%[1]s], secretName: signed}]
  rules:
  - host: %[1]s
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: %[2]s, port: {number: 80}}}}
`, acmeHost, service)
}

// selfSigned returns a certificate for the names in template, and its key, as PEM.
func selfSigned(t *testing.T, template *x509.Certificate) (certificate, key []byte) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template.SerialNumber = big.NewInt(1)
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded})
}

// startACMEServer starts a CA on the cluster's host. Mainstay trusts it from its next start.
func (c *cluster) startACMEServer(t *testing.T) {
	t.Helper()
	certificate, key := filepath.Join(c.host.Dir, "authority.crt"), filepath.Join(c.host.Dir, "authority.key")
	certificatePEM, keyPEM := selfSigned(t, &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	for path, content := range map[string][]byte{certificate: certificatePEM, key: keyPEM} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.env = append(c.env, "SSL_CERT_FILE="+certificate)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	program := binary(t, "github.com/mainstay-cluster/mainstay/test/e2e/acmeserver")
	cmd := c.host.Command(ctx, program, acmeAddress, certificate, key)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // it was killed
	})
	port := int(netip.MustParseAddrPort(acmeAddress).Port())
	eventually(t, "the CA listens", func() error { return c.listens(t, "tcp", port) })
}

// checkACMECertificate waits until external clients are served a certificate from the test CA.
func (c *cluster) checkACMECertificate(t *testing.T) {
	t.Helper()
	eventually(t, "the CA has signed a certificate", func() error {
		dialer := &net.Dialer{Timeout: patience}
		config := &tls.Config{ServerName: acmeHost, InsecureSkipVerify: true}
		conn, err := tls.DialWithDialer(dialer, "tcp", c.host.IP.String()+":443", config)
		if err != nil {
			return err
		}
		defer conn.Close()
		leaf := conn.ConnectionState().PeerCertificates[0]
		if !strings.HasPrefix(leaf.Issuer.CommonName, "Pebble") || leaf.VerifyHostname(acmeHost) != nil {
			hosts, _ := c.try("hosts") // only for the message
			return fmt.Errorf("it is for %v, signed by %s; %s", leaf.DNSNames, leaf.Issuer, hosts)
		}
		return nil
	})
	eventually(t, "hosts says how long the certificate is valid", func() error {
		valid := regexp.MustCompile(acmeHost + ` .*(good|valid) until`)
		if out, err := c.try("hosts"); err != nil || !valid.MatchString(out) {
			return errors.Join(errors.New(out), err)
		}
		return nil
	})
}
