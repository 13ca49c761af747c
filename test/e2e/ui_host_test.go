//go:build integration

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/apiserver/webui"
)

// uiHost is the host for --ui-url. Nothing resolves it: clients connect to the node's address.
const uiHost = "ops.example.com"

// newUISecret returns the manifest of the web UI's Secret, and the certificate in it.
func newUISecret(t *testing.T) (manifest string, certificate []byte) {
	certificate, key := selfSigned(t, &x509.Certificate{DNSNames: []string{uiHost}})
	return fmt.Sprintf(`apiVersion: v1
kind: Secret
metadata: {name: mainstay-ui-tls, namespace: kube-system}
type: kubernetes.io/tls
stringData: {tls.crt: %q, tls.key: %q}
`, certificate, key), certificate
}

// checkUIHost checks that the router serves the web UI with this certificate, that a link signs in there, and that the
// API stays private.
func (c *cluster) checkUIHost(t *testing.T, certificate []byte) {
	t.Helper()
	browser, roots := clientOf(c.host.IP.String()+":443", false), x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	browser.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: roots}
	browser.Jar, _ = cookiejar.New(nil) // it never fails
	var key string
	send := func(method, path, body string, want int) error {
		req, err := http.NewRequest(method, "https://"+uiHost+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set(webui.KeyHeader, key)
		resp, err := browser.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != want {
			return fmt.Errorf("%s %s: %s, want %d", method, path, resp.Status, want)
		}
		if issued := resp.Header.Get(webui.KeyHeader); issued != "" {
			key = issued
		}
		return nil
	}
	await := func(path string, want int) {
		t.Helper()
		eventually(t, "the router responds to "+path, func() error { return send("GET", path, "", want) })
	}
	await("/", http.StatusOK)
	await("/ui/data/home", http.StatusUnauthorized)
	eventually(t, "a link signs in", func() error {
		out, err := c.try("open", "--no-browser")
		link, ok := strings.CutPrefix(strings.TrimSpace(out), "https://"+uiHost+"/ui/#link=")
		if !ok {
			return fmt.Errorf("open printed %q: %w", out, err)
		}
		return send("POST", "/ui/session", fmt.Sprintf(`{"link": %q}`, link), http.StatusOK)
	})
	await("/ui/data/home", http.StatusOK)
	await("/api", http.StatusNotFound) // a server would respond with 401
}
