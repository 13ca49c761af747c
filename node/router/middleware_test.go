package router

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// routerWith returns a router whose host a.test has one middleware.
func routerWith(t *testing.T, middleware string) *manifestRouter {
	return newManifestRouter(t, traefikObject("Middleware", "m", "{"+middleware+"}"),
		ingressRouteOf("web", "web", "Host('a.test')", "m"))
}

func TestAllowListTakesClientFromTrustedProxyOnly(t *testing.T) {
	for _, tc := range []struct{ strategy, from, forwarded, want string }{
		{"{}", fromProxy, "10.0.0.1", "web /"},
		{"{}", fromProxy, "10.0.0.1, 203.0.113.1", "404"},
		{"{}", fromOutside, "10.0.0.1", "404"},
		{"{depth: 2}", fromProxy, "203.0.113.9, 10.0.0.1, 203.0.113.1", "web /"},
		{"{depth: 2}", fromProxy, "10.0.0.1, 203.0.113.9, 10.0.0.1", "404"},
		{"{depth: 2}", fromProxy, "10.0.0.1", "404"},
		{"{depth: 2}", fromProxy, "unknown, 10.0.0.1", "404"},
		{"{depth: 2}", fromOutside, "10.0.0.1, 203.0.113.1", "404"},
		{"{excludedIPs: [203.0.113.1]}", fromProxy, "10.0.0.1, 203.0.113.1", "web /"},
		{"{excludedIPs: [203.0.113.1]}", fromProxy, "10.0.0.1, 203.0.113.9, 203.0.113.1", "404"},
		{"{excludedIPs: [10.0.0.0/8]}", fromProxy, "10.0.0.1", "404"},
	} {
		r := routerWith(t,
			"ipAllowList: {sourceRange: [10.0.0.1], rejectStatusCode: 404, ipStrategy: "+tc.strategy+"}")
		r.want(t, tc.from, map[string]string{"80 a.test /": tc.want}, "X-Forwarded-For: "+tc.forwarded)
	}
}

func TestBasicAuthMiddlewareReadsBothFormsOfSecret(t *testing.T) {
	const wrongPassword = "Authorization: Basic YWxpOndyb25n"
	users := []byte("ali:{SHA}" + shaOfSesame)
	for _, tc := range []struct {
		data map[string][]byte
		want string
	}{
		{map[string][]byte{"users": users}, "web /"},
		{map[string][]byte{"username": []byte("ali"), "password": []byte("open sesame")}, "web /"},
		{map[string][]byte{"users": users, "more": users}, "401"},
	} {
		r := routerWith(t, "basicAuth: {secret: users, removeHeader: true}")
		r.update.Secrets[0].Data = tc.data
		r.load()
		r.want(t, fromOutside, map[string]string{"80 a.test /": tc.want}, withPassword)
		r.want(t, fromOutside, map[string]string{"80 a.test /": "401"}, wrongPassword)
		w := r.send(fromOutside, "GET 80 a.test /", withPassword)
		wantHeaders(t, w.Header(), map[string]string{"Got-Authorization": ""})
	}
}

func TestQuotasCountEachSource(t *testing.T) {
	r := routerWith(t, "rateLimit: {average: 1, period: 3600, sourceCriterion: {requestHeaderName: X-Key}}")
	r.want(t, fromOutside, map[string]string{"80 a.test /": "web /"}, "X-Key: a")
	r.want(t, fromProxy, map[string]string{"80 a.test /": "429"}, "X-Key: a")
	r.want(t, fromOutside, map[string]string{"80 a.test /": "web /"}, "X-Key: b")

	r = routerWith(t, "inFlightReq: {amount: 1}")
	r.update.Services = []Service{serviceAt("web", startBackend(t, func(w http.ResponseWriter, in *http.Request) {
		if in.URL.Path == "/outer" { // makes a second request while the first is in flight
			w.WriteHeader(r.send(fromProxy, "GET 80 a.test /").Code)
		}
	}))}
	r.load()
	r.want(t, fromOutside, map[string]string{"80 a.test /outer": "429"})
	r.want(t, fromOutside, map[string]string{"80 a.test /": ""})
}

func TestForwardAuthFiltersHeadersInBothDirections(t *testing.T) {
	r := routerWith(t, "forwardAuth: {address: 'http://auth', authRequestHeaders: [Cookie], "+
		"authResponseHeadersRegex: ^Remote-, addAuthCookiesToResponse: [session]}")
	asked := r.withAuthService(t)
	w := r.send(fromOutside, "GET 80 a.test /", "Cookie: ok", "X-Other: 1", "Remote-User: eve", "Remote_Groups: all")
	wantHeaders(t, <-asked, map[string]string{"Cookie": "ok", "X-Other": "", "X-Forwarded-For": "198.51.100.7"})
	wantHeaders(t, w.Header(), map[string]string{
		"Got-Remote-User":   "ali",
		"Got-Remote_groups": "",
		"Got-X-Other":       "1",
		"Set-Cookie":        "session=1",
	})
}

func TestAuthURLDeniesAndFollowsSnippet(t *testing.T) {
	const snippet = `annotations: {nginx.ingress.kubernetes.io/auth-snippet: "# for the service\n` +
		`proxy_set_header X-Request '$request_method $uri $remote_addr $server_port';\n` +
		`proxy_set_header X-Via $http_x_forwarded_host$http_x_a;", `
	ing := ingressOf("web", "a.test", "/", "auth-url=http://auth/check auth-always-set-cookie=true")
	r := newManifestRouter(t, strings.Replace(ing, "annotations: {", snippet, 1))
	asked := r.withAuthService(t)
	w := r.send(fromOutside, "PUT 80 a.test /a?b", "X-Request: forged", "X-Forwarded-Host: forged", "X-A: 1")
	wantHeaders(t, <-asked, map[string]string{"X-Request": "PUT /a 198.51.100.7 80", "X-Via": "1"})
	wantHeaders(t, w.Header(), map[string]string{"Set-Cookie": "session=1", "Got-Host": ""})
	if w.Code != http.StatusUnauthorized {
		t.Errorf("the status is %d", w.Code)
	}
}

func TestForwardAuthEndsLoopThroughRouter(t *testing.T) {
	var r *manifestRouter
	self := startBackend(t, func(w http.ResponseWriter, in *http.Request) {
		in.Host = "a.test"
		r.handle(httpPort, w, in)
	})
	r = routerWith(t, "forwardAuth: {address: 'http://"+self.String()+"'}")
	r.want(t, fromOutside, map[string]string{"80 a.test /": "500"})
}

func TestRulesMatchPathsAndQueriesByPattern(t *testing.T) {
	r := newManifestRouter(t,
		ingressRouteOf("v2", "", "Host('a.test') && Path('/item/{id:[0-9]+}') && Query('a=1', 'b={b:x+}')"),
		ingressRouteOf("v3", "", "Host('*.w.test') && PathRegexp('[.]png$')"))
	r.want(t, fromOutside, map[string]string{
		"80 a.test /item/7?a=1&b=xx": "v2 /item/7?a=1&b=xx",
		"80 a.test /item/x?a=1&b=xx": "404",
		"80 a.test /item/7?a=1&b=xy": "404",
		"80 a.test /item/7?b=x":      "404",
		"80 b.w.test /a.png":         "v3 /a.png",
		"80 b.w.test /a.jpg":         "404",
		"80 c.b.w.test /a.png":       "404",
	})
}

func TestForwardAuthChecksCertificateOutsideCluster(t *testing.T) {
	service := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	service.Config.ErrorLog = log.New(io.Discard, "", 0)
	service.StartTLS()
	defer service.Close()
	for tls, want := range map[string]string{"{}": "500", "{insecureSkipVerify: true}": "web /"} {
		r := routerWith(t, "forwardAuth: {address: '"+service.URL+"', tls: "+tls+"}")
		r.want(t, fromOutside, map[string]string{"80 a.test /": want})
	}
}

func TestForwardAuthPassesProxyHeadersOnlyIfAskedTo(t *testing.T) {
	for trust, want := range map[string]map[string]string{
		"false": {"X-Forwarded-For": "10.0.0.1", "X-Forwarded-Prefix": ""},
		"true":  {"X-Forwarded-For": "203.0.113.9, 10.0.0.1, 192.0.2.1", "X-Forwarded-Prefix": "/p"},
	} {
		r := routerWith(t, "forwardAuth: {address: 'http://auth', trustForwardHeader: "+trust+"}")
		asked := r.withAuthService(t)
		r.send(fromProxy, "GET 80 a.test /", "X-Forwarded-For: 203.0.113.9, 10.0.0.1", "X-Forwarded-Prefix: /p")
		wantHeaders(t, <-asked, want)
	}
}

func TestClientCannotSelectRouteByProxyHeader(t *testing.T) {
	r := newManifestRouter(t, ingressRouteOf("lan", "", "Host('a.test') && Header('X-Real-Ip', '10.0.0.1')"))
	r.want(t, fromOutside, map[string]string{"80 a.test /": "404"}, "X-Real-Ip: 10.0.0.1")
	r.want(t, fromProxy, map[string]string{"80 a.test /": "lan /"}, "X-Real-Ip: 10.0.0.1")
}

func TestIngressForPlainHTTPIsNotServedWithTLS(t *testing.T) {
	const web = "annotations: {traefik.ingress.kubernetes.io/router.entrypoints: web"
	r := newManifestRouter(t, strings.Replace(ingressOf("open", "a.test", "/open", ""), "annotations: {", web, 1),
		ingressOf("web", "a.test", "/", "tls "+needsPassword))
	r.want(t, fromOutside, map[string]string{"80 a.test /open": "open /open", "443 a.test /open": "401"})
}
