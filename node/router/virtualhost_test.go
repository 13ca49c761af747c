package router

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

func TestRoutingUsesFirstMatchingRule(t *testing.T) {
	s := newTestRouter(t)
	exact := prefixRule("exact", "/a/b")
	exact.Match.Path.Type = ingress.Exact
	post := prefixRule("post", "/")
	post.Match.Method = http.MethodPost
	beta := prefixRule("beta", "/")
	beta.Match.Headers = []ingress.Value{{Name: "x-beta", Value: "yes|please", Regex: true}}
	asked := prefixRule("asked", "/")
	asked.Match.Query = []ingress.Value{{Name: "v", Value: "2"}}
	pages := prefixRule("pages", "")
	pages.Match.Path = ingress.Path{Type: ingress.Regex, Value: `^/page-\d+$`}
	s.Apply(&Update{
		Hosts: []ingress.Host{
			s.host("a.example.com",
				exact, prefixRule("admin", "/admin"), prefixRule("ab", "/a"),
				post, beta, asked, pages, prefixRule("rest", "/r")),
			s.host("*.example.com", prefixRule("wild", "/")),
			s.host("empty.example.com", ingress.Rule{}),
		},
		Services: namedServices(t, "exact", "admin", "ab", "post", "beta", "asked", "pages", "rest", "wild"),
	})
	for name, tc := range map[string]struct {
		method, where, header, want string
	}{
		"an exact path":                   {"GET", "a.example.com/a/b", "", "200 exact"},
		"below an exact path":             {"GET", "a.example.com/a/b/", "", "200 ab"},
		"a prefix alone":                  {"GET", "a.example.com/a", "", "200 ab"},
		"a prefix within an element":      {"GET", "a.example.com/ab", "", "404 Not Found"},
		"a way around a rule":             {"GET", "a.example.com/r/../admin", "", "200 admin"},
		"an encoded way around a rule":    {"GET", "a.example.com/r/%2e%2e/admin", "", "200 admin"},
		"empty elements":                  {"GET", "a.example.com//admin", "", "200 admin"},
		"a method":                        {"POST", "a.example.com/x", "", "200 post"},
		"a header":                        {"GET", "a.example.com/x", "please", "200 beta"},
		"a header with another value":     {"GET", "a.example.com/x", "please not", "404 Not Found"},
		"a parameter":                     {"GET", "a.example.com/x?v=2", "", "200 asked"},
		"a parameter with another value":  {"GET", "a.example.com/x?v=3", "", "404 Not Found"},
		"a regular expression":            {"GET", "a.example.com/page-12", "", "200 pages"},
		"a name in capitals, with a port": {"GET", "A.EXAMPLE.com.:8080/r", "", "200 rest"},
		"a wildcard":                      {"GET", "b.example.com/", "", "200 wild"},
		"an unknown host":                 {"GET", "example.com/", "", "404 Not Found"},
		"a rule without a backend":        {"GET", "empty.example.com/", "", "503 Service Unavailable"},
	} {
		t.Run(name, func(t *testing.T) {
			req := s.request(tc.method, tc.where, "")
			if tc.header != "" {
				req.Header.Set("X-Beta", tc.header)
			}
			if got := s.do(req).summary(); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestRewritesAndRedirects(t *testing.T) {
	s := newTestRouter(t)
	echo := startBackend(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Host, r.RequestURI) })
	change := func(kind ingress.ChangeType, value string) *ingress.PathChange {
		return &ingress.PathChange{Type: kind, Value: value}
	}
	rewrite := func(path ingress.Path, host string, change *ingress.PathChange) ingress.Rule {
		r := prefixRule("echo", "")
		r.Match.Path = path
		r.Filters.Rewrite = &ingress.Rewrite{Host: host, Path: change}
		return r
	}
	redirect := func(prefix string, to ingress.Redirect) ingress.Rule {
		r := ingress.Rule{Match: ingress.Match{Path: ingress.Path{Type: ingress.Prefix, Value: prefix}}}
		r.Filters.Redirect = &to
		return r
	}
	groups := ingress.Path{Type: ingress.Regex, Value: "^/x(/|$)(.*)"}
	prefix := func(value string) ingress.Path { return ingress.Path{Type: ingress.Prefix, Value: value} }
	s.Apply(&Update{
		Services: []Service{serviceAt("echo", echo)},
		Hosts: []ingress.Host{s.host("a",
			rewrite(prefix("/api"), "", change(ingress.ReplacePrefix, "/")),
			rewrite(prefix("/old"), "b", change(ingress.ReplacePrefix, "/new")),
			rewrite(prefix("/all"), "", change(ingress.ReplaceAll, "/one")),
			rewrite(groups, "", change(ingress.ReplaceGroups, "/y/${2}")),
			redirect("/secure", ingress.Redirect{Status: 308, Scheme: "https"}),
			redirect("/moved", ingress.Redirect{Host: "c", Port: 8080, Path: change(ingress.ReplacePrefix, "/to")}),
			redirect("/port", ingress.Redirect{Status: 301}),
		)},
	})
	for where, want := range map[string]string{
		"a/api/v1?q=%2F":  "200 a/v1?q=%2F",
		"a/api":           "200 a/",
		"a/api/":          "200 a/",
		"a/api/a%2Fb;c":   "200 a/a%2Fb;c",
		"a/api/v1?a;b":    "200 a/v1?a;b",
		"a/old/x":         "200 b/new/x",
		"a/old":           "200 b/new",
		"a/all/x?q":       "200 a/one?q",
		"a/x/1/2":         "200 a/y/1/2",
		"a/x":             "200 a/y/",
		"a/secure/1?q=1":  "308 https://a/secure/1?q=1",
		"a/moved/x%2Fy":   "302 http://c:8080/to/x%2Fy",
		"a:99/port":       fmt.Sprintf("301 http://a:%d/port", s.port),
		"a/secure//b.com": "308 https://a/secure//b.com",
	} {
		got := s.get(where)
		text := got.summary()
		if at := got.header.Get("Location"); at != "" {
			text = fmt.Sprint(got.code, " ", at)
		}
		if text != want {
			t.Errorf("%s: got %q, want %q", where, text, want)
		}
	}
}

func TestHeaderFiltersModifyRequestAndResponse(t *testing.T) {
	s := newTestRouter(t)
	echo := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", "secret/1.0")
		fmt.Fprint(w, r.Host, " ", r.Header["A"], r.Header["B"], r.Header["C"])
	})
	rule := prefixRule("echo", "/")
	rule.Filters.Request = ingress.Headers{
		Remove: []string{"a"},
		Set:    []ingress.Header{{Name: "b", Value: "set"}, {Name: "host", Value: "other"}},
		Add:    []ingress.Header{{Name: "c", Value: "added"}},
	}
	rule.Filters.Response = ingress.Headers{Remove: []string{"Server"}}
	rule.Backends[0].Filters.Response = ingress.Headers{Set: []ingress.Header{{Name: "From", Value: "backend"}}}
	s.Apply(&Update{Hosts: []ingress.Host{s.host("a", rule)}, Services: []Service{serviceAt("echo", echo)}})
	req := s.request("GET", "a/", "")
	req.Header = http.Header{"A": {"1"}, "B": {"1"}, "C": {"1"}}
	got := s.do(req)
	if want := "other [] [set] [1 added]"; got.body != want {
		t.Errorf("the backend got %q, want %q", got.body, want)
	}
	if got.header.Get("Server") != "" || got.header.Get("From") != "backend" {
		t.Errorf("the client got %v", got.header)
	}
}

func TestBackendWeights(t *testing.T) {
	s := newTestRouter(t)
	rule := prefixRule("a", "/")
	rule.Backends[0].Weight = 3
	rule.Backends = append(rule.Backends, prefixRule("b", "/").Backends[0], prefixRule("none", "/").Backends[0])
	rule.Backends[2].Weight = 0
	s.Apply(&Update{
		Hosts:    []ingress.Host{s.host("a", rule)},
		Services: []Service{serviceAt("a", startTextBackend(t, "a")), serviceAt("b", startTextBackend(t, "b"))},
	})
	got := map[string]int{}
	for range 400 {
		got[s.get("a/").summary()]++
	}
	if a, b := got["200 a"], got["200 b"]; a+b != 400 || a < 240 || a > 360 { // 7 standard deviations
		t.Errorf("got %v, want about 300 of a and 100 of b", got)
	}
}

func TestMirrorsGetCopies(t *testing.T) {
	s := newTestRouter(t)
	copies := make(chan string, 8)
	mirror := startBackend(t, func(_ http.ResponseWriter, r *http.Request) {
		var body strings.Builder
		_ = r.Write(&body)
		copies <- body.String()
	})
	rule := prefixRule("web", "/")
	rule.Filters.Mirrors = []ingress.Mirror{{Backend: prefixRule("mirror", "/").Backends[0]}}
	s.Apply(&Update{
		Hosts:    []ingress.Host{s.host("a", rule)},
		Services: []Service{serviceAt("web", startTextBackend(t, "web")), serviceAt("mirror", mirror)},
	})
	for _, body := range []string{"", "a body"} {
		if got := s.do(s.request("POST", "a/x?y", body)).summary(); got != "200 web" {
			t.Errorf("got %q", got)
		}
		got := <-copies
		if !strings.HasPrefix(got, "POST /x?y HTTP/1.1\r\nHost: a\r\n") || !strings.HasSuffix(got, "\r\n\r\n"+body) {
			t.Errorf("the mirror got %q", got)
		}
	}
}

func TestContentTypeIsNotSniffed(t *testing.T) {
	s := newTestRouter(t)
	web := startBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Content-Type"] = nil
		fmt.Fprint(w, "<html>")
	})
	s.Apply(&Update{
		Hosts:    []ingress.Host{s.host("a", prefixRule("web", "/"))},
		Services: []Service{serviceAt("web", web)},
	})
	if got := s.get("a/").header["Content-Type"]; got != nil {
		t.Errorf("its type is %q", got)
	}
}

func TestRedirectAppliesResponseFilters(t *testing.T) {
	s := newTestRouter(t)
	rule := ingress.Rule{Filters: ingress.Filters{
		Redirect: &ingress.Redirect{Host: "b"},
		Response: ingress.Headers{Set: []ingress.Header{{Name: "Cache-Control", Value: "no-store"}}},
		CORS:     &ingress.CORS{Origins: []string{"*"}},
	}}
	s.Apply(&Update{Hosts: []ingress.Host{s.host("a", rule)}})
	req := s.request("GET", "a/", "")
	req.Header.Set("Origin", "https://c")
	got := s.do(req).header
	if got.Get("Cache-Control") != "no-store" || got.Get("Access-Control-Allow-Origin") != "https://c" {
		t.Errorf("the headers are %v", got)
	}
}

func TestH2CUpgradeIsStripped(t *testing.T) {
	s := newTestRouter(t)
	web := startBackend(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header["Upgrade"]) })
	s.Apply(&Update{
		Hosts:    []ingress.Host{s.host("a", prefixRule("web", "/"))},
		Services: []Service{serviceAt("web", web)},
	})
	req := s.request("GET", "a/", "")
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"h2c"}}
	if got := s.do(req).summary(); got != "200 []" {
		t.Errorf("got %q", got)
	}
}

func TestRedirectToHTTPSIsSkippedBehindTLSProxy(t *testing.T) {
	s := newTestRouter(t)
	secure := s.host("a", prefixRule("web", "/"))
	secure.Port = int32(testport.Reserve(t).Port())
	secure.TLS = &ingress.TLS{}
	redirect := &ingress.Redirect{Status: 308, Scheme: "https", Port: secure.Port}
	plain := s.host("a", ingress.Rule{Filters: ingress.Filters{Redirect: redirect}})
	s.Apply(&Update{Hosts: []ingress.Host{plain, secure}, Services: namedServices(t, "web")})
	for _, tc := range []struct{ trusted, scheme, want string }{
		{"127.0.0.0/8", "https", "200 web"},
		{"127.0.0.0/8", "http", "308 Permanent Redirect"},
		{"192.0.2.0/24", "https", "308 Permanent Redirect"},
	} {
		s.Apply(&Update{Settings: &Settings{TrustedProxies: []netip.Prefix{netip.MustParsePrefix(tc.trusted)}}})
		req := s.request("GET", "a/", "")
		req.Header.Set("X-Forwarded-Proto", tc.scheme)
		if got := s.do(req).summary(); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}
