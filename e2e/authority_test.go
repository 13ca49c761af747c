package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// authorityAt is where the test's certificate authority listens, on its cluster's host.
const authorityAt = "127.0.0.1:14000"

// signedHost resolves to the local machine everywhere, so no DNS server is queried.
const signedHost = "localhost"

// signing holds cluster settings that use the test CA.
const signing = `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: test}
spec:
  certificates: {authority: "https://` + authorityAt + `/dir", contact: ops@example.com, acceptTerms: true}
`

// signed returns an Ingress that needs a certificate from the test CA.
func signed(service string) string {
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
`, signedHost, service)
}

// startAuthority starts a certificate authority on the cluster's host. The programs that this test starts trust it.
func (c *cluster) startAuthority(t *testing.T) {
	t.Helper()
	certificate, key := filepath.Join(c.host.Dir, "authority.crt"), filepath.Join(c.host.Dir, "authority.key")
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		IPAddresses:  []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(24 * time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	for path, block := range map[string]*pem.Block{
		certificate: {Type: "CERTIFICATE", Bytes: der},
		key:         {Type: "PRIVATE KEY", Bytes: encoded},
	} {
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("SSL_CERT_FILE", certificate)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	program := binary(t, "github.com/mainstay-cluster/mainstay/e2e/authority")
	cmd := c.host.Command(ctx, program, authorityAt, certificate, key)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // it was killed
	})
}

// checkSigned waits until external clients are served a certificate from the test CA.
func (c *cluster) checkSigned(t *testing.T) {
	t.Helper()
	c.eventually(t, "the authority has signed a certificate", func() error {
		dialer := &net.Dialer{Timeout: patience}
		config := &tls.Config{ServerName: signedHost, InsecureSkipVerify: true}
		conn, err := tls.DialWithDialer(dialer, "tcp", c.host.IP.String()+":443", config)
		if err != nil {
			return err
		}
		defer conn.Close()
		leaf := conn.ConnectionState().PeerCertificates[0]
		if !strings.HasPrefix(leaf.Issuer.CommonName, "Pebble") || leaf.VerifyHostname(signedHost) != nil {
			return fmt.Errorf("it is for %v, signed by %s; %s", leaf.DNSNames, leaf.Issuer, c.mainstay(t, "hosts"))
		}
		return nil
	})
	if out := c.mainstay(t, "hosts"); !strings.Contains(out, "good until") {
		t.Errorf("hosts does not say that the certificate is good:\n%s", out)
	}
}
