package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/router"
	"github.com/mainstay-cluster/mainstay/server/oidc"
	"github.com/mainstay-cluster/mainstay/server/oidc/oidctest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

func TestUIURLIsCheckedAndNormalized(t *testing.T) {
	for given, want := range map[string]string{
		"https://Ops.Example.com":        "https://ops.example.com/ui/",
		"https://ops.example.com:443/ui": "https://ops.example.com/ui/",
		"https://ops.example.com:7443/":  "https://ops.example.com:7443/ui/",
		"https://[2001:db8::1]/ui/":      "https://[2001:db8::1]/ui/",
		"ops.example.com":                "",
		"http://ops.example.com":         "",
		"https://*.example.com":          "",
		"https://example.com/ops":        "",
		"https://ada@ops.example.com":    "",
		"https://ops.example.com:70000":  "",
		"https://":                       "",
	} {
		cfg := Config{UIURL: given}
		if err := cfg.checkUIURL(); (err != nil) != (want == "") || err == nil && cfg.UIURL != want {
			t.Errorf("%s: got %q, %v, want %q", given, cfg.UIURL, err, want)
		}
	}
	if cfg := (Config{OIDC: oidc.Config{Scopes: "email"}}); cfg.checkUIURL() == nil {
		t.Error("--oidc-scopes is accepted without --ui-url")
	}
}

const uiName = "example.com" // httptest's certificate has this name

var uiService = state.Key{Namespace: object.UINamespace, Name: object.UIService}

// uiRouter is a real router that serves the web UI's Host on a port of loopback.
type uiRouter struct {
	t       *testing.T
	client  *router.Client
	address netip.AddrPort
	roots   *x509.CertPool
}

// startUIRouter starts a router with the Host of view, and the certificate of a test server.
func startUIRouter(t *testing.T, view state.Reader, certified *httptest.Server) *uiRouter {
	dir := t.TempDir()
	r := &uiRouter{t, router.NewClient(dir, 1), testport.Reserve(t), x509.NewCertPool()}
	r.roots.AddCert(certified.Certificate())
	var running sync.WaitGroup
	running.Go(func() {
		_ = router.Run(t.Context(), router.Config{
			Dir:       dir,
			Number:    1,
			Address:   r.address.Addr(),
			AccessLog: io.Discard,
			Log:       slog.New(slog.DiscardHandler),
		})
	})
	t.Cleanup(running.Wait)
	host, ok := hosts.Get(view, ingress.Key(uiName, 443))
	if !ok {
		t.Fatal("routers do not serve " + uiName)
	}
	host.Port = int32(r.address.Port())
	key, err := x509.MarshalPKCS8PrivateKey(certified.TLS.Certificates[0].PrivateKey)
	must(t, err)
	chain := certified.Certificate().Raw
	secret := router.Secret{Secret: host.TLS.Certificates[0], Data: map[string][]byte{
		corev1.TLSCertKey:       pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain}),
		corev1.TLSPrivateKeyKey: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
	}}
	r.update(&router.Update{Hosts: []ingress.Host{*host}, Secrets: []router.Secret{secret}})
	return r
}

func (r *uiRouter) update(u *router.Update) {
	retry(r.t, func() error {
		_, err := r.client.Update(r.t.Context(), u)
		return err
	})
}

// sendTo makes these servers the router's only endpoints.
func (r *uiRouter) sendTo(servers ...*fixture) {
	port := router.Port{Number: 443}
	for _, s := range servers {
		port.Endpoints = append(port.Endpoints, netip.MustParseAddrPort(s.at))
	}
	name := router.ServiceName{Namespace: uiService.Namespace, Name: uiService.Name}
	r.update(&router.Update{Services: []router.Service{{ServiceName: name, Ports: []router.Port{port}}}})
}

// phone is a browser that verifies the router's certificate.
type phone struct {
	t      *testing.T
	client *http.Client
	key    string
}

func (r *uiRouter) newPhone() *phone {
	jar, _ := cookiejar.New(nil) // it never fails
	return &phone{t: r.t, client: &http.Client{Jar: jar, Transport: &http.Transport{
		TLSClientConfig:   &tls.Config{RootCAs: r.roots},
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, r.address.String())
		},
	}}}
}

// try sends a request such as "GET /ui/", and decodes the strings in the response. It returns an error for an
// unexpected status, which a busy machine can cause.
func (p *phone) try(request string, body map[string]string, want int) (map[string]string, error) {
	method, path, _ := strings.Cut(request, " ")
	var encoded []byte
	if body != nil {
		encoded, _ = json.Marshal(body)
	}
	req, err := http.NewRequestWithContext(p.t.Context(), method, "https://"+uiName+path, bytes.NewReader(encoded))
	must(p.t, err)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set(webui.KeyHeader, p.key)
	resp, err := p.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if key := resp.Header.Get(webui.KeyHeader); key != "" {
		p.key = key
	}
	fields := map[string]string{}
	_ = json.NewDecoder(resp.Body).Decode(&fields) // it skips what is not a string
	if resp.StatusCode != want {
		return nil, fmt.Errorf("%s: %s %s, want %d", request, resp.Status, fields["message"], want)
	}
	return fields, nil
}

// await repeats a request until its response has a status.
func (p *phone) await(request string, body map[string]string, want int) (fields map[string]string) {
	p.t.Helper()
	retry(p.t, func() (err error) {
		fields, err = p.try(request, body, want)
		return err
	})
	return fields
}

func newLink(t *testing.T, user *rest.Config, s *fixture) map[string]string {
	client, err := rest.HTTPClientFor(user)
	must(t, err)
	var link struct{ Origin, Path string }
	retry(t, func() error {
		resp, err := client.Post("https://"+s.at+"/mainstay/v1/page-link", "", nil)
		must(t, err)
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("create a link: %s", resp.Status)
		}
		return json.NewDecoder(resp.Body).Decode(&link)
	})
	secret, ok := strings.CutPrefix(link.Origin+link.Path, "https://"+uiName+"/ui/#link=")
	if !ok {
		t.Fatalf("the link is %+v", link)
	}
	return map[string]string{"link": secret}
}

// threeServersWithUI starts servers with --ui-url and a provider, and waits until the UI's Service has all three.
func threeServersWithUI(t *testing.T, provider *oidctest.Provider) (*testCluster, *uiRouter) {
	providerServer, caFile := provider.Start(t)
	first := newFixture(t, map[string]string{"web.yaml": web})
	first.configure = func(cfg *Config) {
		cfg.UIURL, cfg.OIDC = "https://"+uiName, oidc.Defaults()
		cfg.OIDC.Issuer, cfg.OIDC.ClientID = provider.Issuer, oidctest.ClientID
		cfg.OIDC.CAFile, cfg.OIDC.UsernameClaim = caFile, "email"
	}
	c := emptyCluster(stableElectionTimeout)
	for _, name := range []string{"s1", "s2", "s3"} {
		c.addServer(t, first, name)
	}
	fleet(t, c.servers[0], 1, &agentNetwork{}) // controllers wait for the first node
	until(t, c.servers[0], "the UI's Service has three endpoints", func(r state.Reader) bool {
		endpoints := 0
		for s := range state.ListBy(r, tables.SlicesByService, uiService.String()) {
			endpoints += len(s.Endpoints)
		}
		return endpoints == 3
	})
	return c, startUIRouter(t, c.servers[0].store.View(), providerServer)
}

func TestUISessionsWorkOnEveryServerBehindRouter(t *testing.T) {
	t.Parallel()
	provider := &oidctest.Provider{RedirectURI: "https://" + uiName + "/ui/callback"}
	c, r := threeServersWithUI(t, provider)
	l, others := c.followers(t)
	leader, first, second := c.fixtures[l], c.fixtures[others[0]], c.fixtures[others[1]]
	everywhere := func(p *phone, want int) {
		t.Helper()
		for _, s := range c.fixtures {
			r.sendTo(s)
			p.await("GET /ui/session", nil, want)
		}
	}

	ada := r.newPhone()
	retry(t, func() error { // one server begins the sign-in, and another finishes it
		r.sendTo(first)
		begun := ada.await("POST /ui/signin", nil, http.StatusOK)
		r.sendTo(second)
		body := map[string]string{"attempt": begun["attempt"], "response": provider.Approve(begun["url"]).Encode()}
		_, err := ada.try("POST /ui/session", body, http.StatusOK)
		return err
	})
	if got := ada.await("GET /ui/session", nil, http.StatusOK)["user"]; got != "oidc:ada@example.com" {
		t.Errorf("signed in as %q", got)
	}
	ada.await("GET /readyz", nil, http.StatusNotFound)

	bob := r.newPhone()
	user, _ := leader.newUser(t, "bob")
	var link map[string]string
	retry(t, func() error { // the router still sends to second
		link = newLink(t, user, first)
		_, err := bob.try("POST /ui/session", link, http.StatusOK)
		return err
	})
	r.sendTo(leader)
	r.newPhone().await("POST /ui/session", link, http.StatusUnauthorized)

	c.stop(t, others[1])
	r.sendTo(second, first)
	ada.await("GET /ui/data/home", nil, http.StatusOK)
	c.start(t, others[1])
	everywhere(ada, http.StatusOK)
	everywhere(bob, http.StatusOK)

	r.sendTo(first)
	retry(t, func() error { // on a copy, so that ada keeps her cookie
		copied, at := r.newPhone(), &url.URL{Scheme: "https", Host: uiName, Path: webui.Prefix}
		copied.key = ada.key
		copied.client.Jar.SetCookies(at, ada.client.Jar.Cookies(at))
		_, err := copied.try("DELETE /ui/session", nil, http.StatusNoContent)
		return err
	})
	everywhere(ada, http.StatusUnauthorized)
	_, err := leader.admin().RevokeUser(t.Context(), "bob")
	must(t, err)
	everywhere(bob, http.StatusUnauthorized)
}
