package netguard

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
)

// This test connects to nothing.
func TestPublicScope(t *testing.T) {
	for host, want := range map[string]error{
		"192.0.2.1":           nil,
		"127.0.0.1":           ErrNotAllowed,
		"10.0.0.1":            ErrNotAllowed,
		"[::ffff:100.64.0.1]": ErrNotAllowed,
		"[fd00::1]":           ErrNotAllowed,
		"unresolved.example":  ErrNotAllowed,
		"169.254.0.1":         ErrForbidden,
	} {
		if got := (Rule{Scope: Public}).CheckURL(&url.URL{Host: host}); got != want {
			t.Errorf("%s: got %v, want %v", host, got, want)
		}
	}
}

func TestRuleAppliesToTheTargetAndNotToTheProxy(t *testing.T) {
	proxy := httptest.NewServer(http.NotFoundHandler()) // it forwards nothing
	defer proxy.Close()
	target := httptest.NewServer(http.NotFoundHandler())
	defer target.Close()
	address, _ := url.Parse(proxy.URL)
	listed, _ := ParseHosts([]string{target.Listener.Addr().String()})
	for want, hosts := range map[error]Hosts{nil: listed, ErrNotAllowed: nil} {
		client := http.Client{Transport: Rule{Public, hosts}.Transport(&http.Transport{Proxy: http.ProxyURL(address)})}
		response, err := client.Get(target.URL)
		if err == nil {
			response.Body.Close()
		}
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

// This test connects to nothing.
func TestCheckHost(t *testing.T) {
	for host, want := range map[string]error{"127.0.0.1": nil, "fe80::1": ErrForbidden} {
		got := CheckHost(t.Context(), host)
		if got != want {
			t.Errorf("%s: got %v, want %v", host, got, want)
		}
	}
}

func TestTransportSpeaksTheHTTP2ThatItOffers(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	transport := Rule{}.Transport(&http.Transport{}) // cloning adds TLS settings that offer HTTP/2
	for _, half := range []*http.Transport{transport.direct, transport.proxied} {
		half.TLSClientConfig.RootCAs = x509.NewCertPool()
		half.TLSClientConfig.RootCAs.AddCert(server.Certificate())
		response, err := (&http.Client{Transport: half}).Head(server.URL)
		if err != nil || response.ProtoMajor != 2 {
			t.Errorf("got %v, %v; want HTTP/2", response, err)
		}
	}
}

var connects = regexp.MustCompile(`\b(net|tls|ssh|smtp|grpc)\.Dial|\b(http|dns)\.(Client|Transport)\{|` +
	`(new\(|var \w+ )http\.(Client|Transport)|\bhttp\.(Default(Client|Transport)|(Get|Head|Post|PostForm)\()`)

// notInServers matches the directories whose code does not run in a server.
var notInServers = regexp.MustCompile(`^(\..+|cli|node|hack|examples|vendor)$|test(data)?$`)

func TestNothingConnectsAroundTheRule(t *testing.T) {
	listed, err := os.ReadFile("testdata/connections.txt")
	if err != nil {
		t.Fatal(err)
	}
	root := os.DirFS("../..")
	err = fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && notInServers.MatchString(path) {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(root, path)
		count := len(connects.FindAll(source, -1))
		if count > 0 && !strings.Contains(string(listed), fmt.Sprintf("\n%s %d\n", path, count)) {
			t.Errorf("%s has %d dialers or clients: use a Rule, and update testdata/connections.txt", path, count)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
