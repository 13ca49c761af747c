package nodeproto

import (
	"encoding/json"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// exampleGuards returns a middleware of each type that restricts access, with every field set.
func exampleGuards() []ingress.Middleware {
	lan := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	users := ingress.BasicAuth{Realm: "r", Users: ingress.Secret{Namespace: "a", Name: "users"}, AnyKey: true}
	client := ingress.ClientHop{Depth: 1, Skip: lan}
	return []ingress.Middleware{
		{Name: "a/missing"},
		{Name: "a/lan", AllowList: &ingress.AllowList{Sources: lan, Client: client, Status: 403}},
		{Name: "a/login", Login: &ingress.Login{BasicAuth: users, RemoveHeader: true, UserHeader: "X-User"}},
		{Name: "a/sso", ForwardAuth: &ingress.ForwardAuth{
			URL:                  "http://auth/check",
			Backend:              &ingress.Backend{Namespace: "a", Service: "auth", Port: 80, Weight: 1},
			Insecure:             true,
			Method:               "GET",
			Nginx:                true,
			RequestHeaders:       []string{"Cookie"},
			TrustForwarded:       true,
			Set:                  []ingress.Header{{Name: "X-Host", Value: "$host"}},
			ResponseHeaders:      []string{"Remote-User"},
			ResponseHeadersRegex: "^X-Auth-",
			Cookies:              []string{"session"},
			AlwaysCookies:        true,
			SignIn:               "https://login.example.com/",
			KeepLocation:         true,
		}},
		{Name: "a/rate", Quota: &ingress.Quota{
			Interval:   time.Second,
			Burst:      2,
			Concurrent: 3,
			ByHeader:   "X-Key",
			ByHost:     true,
			Client:     client,
		}},
	}
}

// exampleEdits returns a middleware of each other type.
func exampleEdits() []ingress.Middleware {
	headers, types := []ingress.Header{{Name: "X-A", Value: "1"}}, []string{"text/html"}
	redirect := ingress.URLRedirect{Scheme: "https", Port: 8443, Regex: "a", Replacement: "b", Permanent: true}
	path := ingress.PathEdit{Patterns: []string{"^/a"}, Strip: true, Replacement: "/b", Original: "X-Path"}
	return []ingress.Middleware{
		{Name: "a/redirect", Redirect: &redirect},
		{Name: "a/path", Path: &path},
		{Name: "a/headers", Headers: &ingress.HeaderEdit{Request: headers, Response: headers, HSTS: "max-age=9"}},
		{Name: "a/zip", Compress: &ingress.Compress{MinBytes: 1, Include: types, Exclude: types}},
		{Name: "a/body", MaxBody: 9},
	}
}

// Like the other golden messages, this one is never rewritten. A guard whose field got another name would be lost.
func TestMiddlewaresAreCompatibleAcrossVersions(t *testing.T) {
	rule := ingress.Rule{Origin: ingress.RouteRef{Kind: "IngressRoute", Namespace: "a", Name: "web"}, Priority: 7}
	rule.Match.Path = ingress.Path{Type: ingress.Begins, Value: "/a"}
	rule.Match.Condition = &ingress.Condition{
		Type: ingress.Not,
		Of:   []ingress.Condition{{Type: ingress.PathIs, Value: "^/a/b", Regex: true}},
	}
	rule.Middlewares = append(exampleGuards(), exampleEdits()...)
	rule.Backends = []ingress.Backend{{Namespace: "a", Service: "web", Port: 80, Weight: 1}}
	want := NetworkResponse{Hosts: []ingress.Host{{Name: "web.example.com", Port: 80, Rules: []ingress.Rule{rule}}}}
	text, err := os.ReadFile("testdata/middlewares.json")
	if err != nil {
		t.Fatal(err)
	}
	var got NetworkResponse
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Prefix{})); diff != "" {
		t.Error(diff)
	}
}
