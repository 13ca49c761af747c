package router

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

func traefikObject(kind, name, spec string) string {
	const text = "apiVersion: traefik.io/v1alpha1\nkind: %s\nmetadata: {name: %s, namespace: default}\nspec: %s\n"
	return fmt.Sprintf(text, kind, name, spec)
}

// ingressRouteOf returns an IngressRoute to the Service of its own name. In match, ' stands for a backtick.
func ingressRouteOf(name, entryPoints, match string, middlewares ...string) string {
	for i := range middlewares {
		middlewares[i] = "{name: " + middlewares[i] + "}"
	}
	return traefikObject("IngressRoute", name, fmt.Sprintf(
		"{entryPoints: [%s], routes: [{match: %q, middlewares: [%s], services: [{name: %s, port: 80}]}]}",
		entryPoints, strings.ReplaceAll(match, "'", "`"), strings.Join(middlewares, ", "), name))
}

var (
	loginMiddleware = traefikObject("Middleware", "login", "{basicAuth: {secret: users, headerField: X-User}}")
	ssoMiddleware   = traefikObject("Middleware", "sso", "{forwardAuth: {address: 'http://auth.default.svc/check', "+
		"trustForwardHeader: true, authResponseHeaders: [Remote-User, Remote-Groups, X-Forwarded-User]}}")
)

// withAuthService adds the Service auth. It allows requests with the cookie ok, and reports what it was asked.
func (d *manifestRouter) withAuthService(t *testing.T) (asked <-chan http.Header) {
	requests := make(chan http.Header, 100)
	address := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		requests <- r.Header
		w.Header().Set("Set-Cookie", "session=1")
		switch r.Header.Get("Cookie") {
		case "ok":
			w.Header().Set("Remote-User", "ali")
			w.Header().Set("X-Forwarded-User", "ali")
		case "moved":
			http.Redirect(w, r, "https://login.test/", http.StatusFound)
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	d.update.Services = append(d.update.Services, serviceAt("auth", address))
	d.load()
	return requests
}

func wantHeaders(t *testing.T, got http.Header, want map[string]string) {
	t.Helper()
	for name, value := range want {
		if actual := strings.Join(got[name], ","); actual != value {
			t.Errorf("%s is %q, want %q", name, actual, value)
		}
	}
}

func TestIngressRoutesCompeteByPriority(t *testing.T) {
	r := newManifestRouter(t,
		ingressRouteOf("web", "", "Host('a.test', 'b.test') && !Path('/no')"),
		ingressRouteOf("api", "", "Host('a.test') && (PathPrefix('/api') || Query('v', '2')) && Method('GET')"),
		ingressRouteOf("any", "", "HostRegexp('{sub:[a-z]+}.test') && PathPrefix('/outpost/for/all/hosts')"),
		ingressRouteOf("lan", "", "Host('a.test') && ClientIP('10.0.0.0/8') && Header('X-A', '1')"),
		ingressRouteOf("secure", "websecure", "Host('s.test')"),
		ingressOf("plain", "i.test", "/", ""))
	r.want(t, fromOutside, map[string]string{
		"80 a.test /":                      "web /",
		"80 b.test /api":                   "web /api",
		"80 b.test /no":                    "404",
		"80 a.test /apis":                  "api /apis",
		"80 a.test /?v=1&v=2":              "api /?v=1&v=2",
		"80 i.test /":                      "plain /",
		"80 i.test /outpost/for/all/hosts": "any /outpost/for/all/hosts",
		"80 x.test /outpost/for/all/hosts": "any /outpost/for/all/hosts",
		"80 x.org /outpost/for/all/hosts":  "404",
		"443 s.test /":                     "secure /",
		"80 s.test /x":                     "https://s.test/x",
	}, "X-A: 1")
	r.want(t, "10.0.0.1:1", map[string]string{"80 a.test /": "lan /"}, "X-A: 1")
}

func TestMiddlewaresChangeRequests(t *testing.T) {
	for spec, outcomes := range map[string][2]string{
		"stripPrefix: {prefixes: [/x, /app]}":                                {"/app/a%2Fb?q", "web /a%2Fb?q"},
		"stripPrefix: {prefixes: [/app]}":                                    {"/app../etc", "400"},
		"stripPrefixRegex: {regex: ['/v[0-9]+']}":                            {"/v12/a", "web /a"},
		"addPrefix: {prefix: /p}":                                            {"/../a", "web /p/a"},
		"replacePath: {path: /$1}":                                           {"/a", "web /$1"},
		"replacePathRegex: {regex: '^/a/(.*)', replacement: '/b/${1}'}":      {"/a/c", "web /b/c"},
		"redirectScheme: {scheme: https, port: 8443}":                        {"/a?b", "https://a.test:8443/a?b"},
		"redirectRegex: {regex: '//a.test/(.)', replacement: '//b.test/$1'}": {"/a", "http://b.test/a"},
		"ipAllowList: {sourceRange: [198.51.100.0/24]}":                      {"/", "web /"},
		"ipWhiteList: {sourceRange: [10.0.0.1]}":                             {"/", "403"},
		"ipAllowList: {sourceRange: [0.0.0.0/0], ipStrategy: {depth: 1}}":    {"/", "403"},
		"basicAuth: {secret: absent}":                                        {"/", "401"},
		"chain: {middlewares: [{name: login}]}":                              {"/", "web /"},
		"chain: {middlewares: [{name: absent}]}":                             {"/", "500"},
		"chain: {middlewares: [{name: m}]}":                                  {"/", "500"},
		"forwardAuth: {address: 'http://absent'}":                            {"/", "500"},
		"retry: {attempts: 2}":                                               {"/", "web /"},
	} {
		t.Run(spec, func(t *testing.T) {
			r := newManifestRouter(t, loginMiddleware, traefikObject("Middleware", "m", "{"+spec+"}"),
				ingressRouteOf("web", "web", "Host('a.test')", "m"))
			r.want(t, fromOutside, map[string]string{"80 a.test " + outcomes[0]: outcomes[1]},
				withPassword, "X-Forwarded-For: 10.0.0.1")
		})
	}
}

func TestMiddlewaresLimitCompressAndSetHeaders(t *testing.T) {
	r := newManifestRouter(t, loginMiddleware,
		traefikObject("Middleware", "rate", "{rateLimit: {average: 1, period: 1h, burst: 2}}"),
		traefikObject("Middleware", "zip", "{compress: {minResponseBodyBytes: 1}}"),
		traefikObject("Middleware", "headers",
			"{headers: {frameDeny: true, stsSeconds: 9, customRequestHeaders: {X-Forwarded-Ssl: 'on', X-Gone: ''}}}"),
		ingressRouteOf("web", "websecure", "Host('a.test')", "headers", "rate", "login", "zip"))
	refused := r.send(fromOutside, "GET 443 a.test /")
	wantHeaders(t, refused.Header(), map[string]string{"X-Frame-Options": "DENY", "Got-Host": ""})
	w := r.send(fromOutside, "GET 443 a.test /", withPassword, "X-Gone: 1", "X-User: eve", "Accept-Encoding: gzip")
	wantHeaders(t, w.Header(), map[string]string{
		"Strict-Transport-Security": "max-age=9",
		"Got-X-Forwarded-Ssl":       "on",
		"Got-X-Gone":                "",
		"Got-X-User":                "ali",
	})
	plain, err := gzip.NewReader(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	if body, err := io.ReadAll(plain); string(body) != "web /" || err != nil {
		t.Errorf("the body is %q (%v)", body, err)
	}
	r.want(t, fromOutside, map[string]string{"443 a.test /": "429"}, withPassword)
}

func TestForwardAuthSetsIdentityAndIgnoresForgedHeaders(t *testing.T) {
	r := newManifestRouter(t, ssoMiddleware, ingressRouteOf("web", "websecure", "Host('a.test')", "sso"))
	r.want(t, fromOutside, map[string]string{"443 a.test /": "500"}, "Cookie: ok") // the service is down
	asked := r.withAuthService(t)
	for _, from := range []string{fromOutside, fromProxy} {
		w := r.send(from, "POST 443 A.test. /public/%2e%2e//%61dmin?q", "Cookie: ok", "Connection: Remote-User",
			"Remote-User: eve", "Remote_User: eve", "Remote-Groups: admins",
			"X-Forwarded-Uri: /public", "X-Forwarded-Host: open.test", "X-Original-Url: https://open.test/")
		wantHeaders(t, <-asked, map[string]string{
			"X-Forwarded-Method": "POST",
			"X-Forwarded-Proto":  "https",
			"X-Forwarded-Host":   "a.test",
			"X-Forwarded-Uri":    "/admin?q",
			"X-Original-Url":     "",
		})
		wantHeaders(t, w.Header(), map[string]string{
			"Got-Remote-User":      "ali",
			"Got-X-Forwarded-User": "ali",
			"Got-Remote_user":      "",
			"Got-Remote-Groups":    "",
			"Set-Cookie":           "",
		})
		if w.Body.String() != "web /admin?q" {
			t.Errorf("the body is %q", w.Body)
		}
	}
	r.want(t, fromOutside, map[string]string{"443 a.test /": "401", "443 a.test /public/..;/admin": "400"})
	r.want(t, fromOutside, map[string]string{"443 a.test /": "https://login.test/"}, "Cookie: moved")
}

func TestMiddlewareGuardsEverySpellingOfItsPath(t *testing.T) {
	r := newManifestRouter(t, ssoMiddleware,
		traefikObject("Middleware", "strip", "{stripPrefix: {prefixes: [/app]}}"),
		ingressRouteOf("web", "web", "Host('a.test') && PathPrefix('/app')", "strip"),
		ingressRouteOf("admin", "web", "Host('a.test') && PathPrefix('/app/admin/')", "sso", "strip"))
	r.withAuthService(t)
	outcomes := map[string]string{"80 a.test /app/open": "web /open"}
	for _, path := range []string{
		"/app/admin/", "/app//admin/", "/app/x/../admin/", "/app/%61dmin/", "/app/admin;x/", "/app/admin%5C",
		"/appadmin/", "/app./admin/",
	} {
		outcomes["80 a.test "+path] = "401"
	}
	r.want(t, fromOutside, outcomes)
}

func TestAuthURLFollowsIngressNginx(t *testing.T) {
	r := newManifestRouter(t, ingressOf("web", "a.test", "/",
		"auth-url=http://auth.default/check auth-signin=https://$host/start auth-response-headers=Remote-User"))
	asked := r.withAuthService(t)
	w := r.send(fromOutside, "PUT 80 a.test /a?b", "Cookie: ok", "Remote-User: eve", "X-Original-Method: GET")
	wantHeaders(t, <-asked, map[string]string{"X-Original-Url": "http://a.test/a?b", "X-Original-Method": "PUT"})
	wantHeaders(t, w.Header(), map[string]string{"Got-Remote-User": "ali", "Set-Cookie": "session=1"})
	r.want(t, fromOutside, map[string]string{"80 a.test /a?b": "https://a.test/start?rd=http://a.test%2Fa%3Fb"})
	r.want(t, fromOutside, map[string]string{"80 a.test /": "500"}, "Cookie: moved")
}

func TestForwardAuthReachesServiceOutsideCluster(t *testing.T) {
	outside := startBackend(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })
	r := newManifestRouter(t, ingressRouteOf("web", "web", "Host('a.test')", "m"),
		traefikObject("Middleware", "m", "{forwardAuth: {address: 'http://"+outside.String()+"'}}"))
	r.want(t, fromOutside, map[string]string{"80 a.test /": "418"})
}

func TestMiddlewaresGuardIngressesAndHTTPRoutes(t *testing.T) {
	const gatewayAPI = "apiVersion: gateway.networking.k8s.io/v1\nmetadata: {name: g, namespace: default}\n"
	const annotations = "annotations: {traefik.ingress.kubernetes.io/router.entrypoints: websecure, " +
		"traefik.ingress.kubernetes.io/router.middlewares: default-login@kubernetescrd"
	r := newManifestRouter(t, loginMiddleware,
		strings.Replace(ingressOf("web", "a.test", "/", ""), "annotations: {", annotations, 1),
		gatewayAPI+"kind: Gateway\nspec: {gatewayClassName: x, listeners: [{name: a, port: 80, protocol: HTTP}]}",
		gatewayAPI+"kind: HTTPRoute\nspec: {parentRefs: [{name: g}], hostnames: [g.test], rules: [{"+
			"filters: [{type: ExtensionRef, extensionRef: {group: traefik.io, kind: Middleware, name: login}}], "+
			"backendRefs: [{name: web, port: 80}]}]}")
	r.want(t, fromOutside,
		map[string]string{"443 a.test /": "401", "80 a.test /": "https://a.test/", "80 g.test /": "401"})
	r.want(t, fromOutside, map[string]string{"443 a.test /": "web /", "80 g.test /": "web /"}, withPassword)
}

func TestRedirectRouteIsNoWayAroundGuardsBehindProxy(t *testing.T) {
	r := newManifestRouter(t, loginMiddleware,
		traefikObject("Middleware", "https", "{redirectScheme: {scheme: https}}"),
		ingressRouteOf("plain", "web", "Host('a.test')", "https"),
		ingressRouteOf("secure", "websecure", "Host('a.test')", "login"))
	r.want(t, fromProxy, map[string]string{"80 a.test /": "401"}, "X-Forwarded-Proto: https")
}

func TestWildcardWithTLSIsNoWayAroundGuardedIngressRoute(t *testing.T) {
	r := newManifestRouter(t, loginMiddleware, ingressOf("web", "*.w.test", "/", "tls"),
		ingressRouteOf("admin", "", "Host('a.w.test') && PathPrefix('/admin')", "login"))
	r.want(t, fromOutside, map[string]string{"443 a.w.test /admin": "401", "443 b.w.test /admin": "web /admin"})
	r.want(t, fromOutside, map[string]string{"443 a.w.test /admin": "admin /admin"}, withPassword)
}

func TestRouteThatCannotBeGuardedRejectsEverySpellingOfItsPath(t *testing.T) {
	const route = "{%s routes: [{match: 'Host(`a.test`) && PathPrefix(`/admin`)', %s}]}"
	for _, spec := range []string{
		fmt.Sprintf(route, "", "middlewares: [{name: blocked@kubernetescrd}]"),
		fmt.Sprintf(route, "tls: {options: {name: mtls}},", "services: [{name: web, port: 80}]"),
	} {
		r := newManifestRouter(t, ingressOf("web", "a.test", "/", "tls"), traefikObject("IngressRoute", "admin", spec))
		r.want(t, fromOutside, map[string]string{
			"443 a.test /":           "web /",
			"443 a.test /admin":      "500",
			"443 a.test //admin":     "500",
			"443 a.test /x/../admin": "500",
		})
	}
}

func TestOlderAgentLeavesGuardedRulesWithoutBackends(t *testing.T) {
	r := newManifestRouter(t, loginMiddleware, ingressRouteOf("web", "web", "Host('a.test')", "login"))
	sent, err := json.Marshal(r.update.Hosts)
	if err != nil {
		t.Fatal(err)
	}
	var older []struct { // the fields that an older agent knows, and passes on
		Name  string
		Port  int32
		Rules []struct {
			Match    struct{ Path ingress.Path }
			Backends []ingress.Backend
		}
	}
	if err := json.Unmarshal(sent, &older); err != nil {
		t.Fatal(err)
	}
	stripped, _ := json.Marshal(older)
	for text, want := range map[string]string{string(sent): "web /", string(stripped): "503"} {
		r.update.Hosts = nil
		if err := json.Unmarshal([]byte(text), &r.update.Hosts); err != nil {
			t.Fatal(err)
		}
		r.load()
		r.want(t, fromOutside, map[string]string{"80 a.test /": want}, withPassword)
	}
}

func TestAuthServiceGetsNoSpellingOfOriginalURLFromClient(t *testing.T) {
	r := newManifestRouter(t, ssoMiddleware, ingressRouteOf("web", "web", "Host('a.test')", "sso"))
	asked := r.withAuthService(t)
	r.send(fromOutside, "GET 80 a.test /admin", "X_Original_URL: http://a.test/public")
	wantHeaders(t, <-asked, map[string]string{"X_original_url": "", "X-Forwarded-Uri": "/admin"})
}
