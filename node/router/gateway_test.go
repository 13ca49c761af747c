package router

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const gatewayHead = "apiVersion: gateway.networking.k8s.io/v1\nkind: %s\n" +
	"metadata: {name: %s, namespace: %s}\nspec: %s\n"

// gatewayWith returns the Gateway default/gw with listeners for these hostnames on port 80. Each has the name of its
// hostname, with "any" for an asterisk.
func gatewayWith(hostnames ...string) string {
	var listeners []string
	for _, name := range hostnames {
		hostname := ""
		if name != "" {
			hostname = fmt.Sprintf(", hostname: %q", name)
		}
		listeners = append(listeners, fmt.Sprintf("{name: %q, port: 80, protocol: HTTP%s}",
			strings.ReplaceAll("on."+name, "*", "any"), hostname))
	}
	return fmt.Sprintf(gatewayHead, "Gateway", "gw", "default",
		"{gatewayClassName: mainstay, listeners: ["+strings.Join(listeners, ", ")+"]}")
}

// routeOf returns an HTTPRoute of default/gw. spec continues the YAML in flow style, with hostnames and rules.
func routeOf(name, section, spec string) string {
	if section != "" {
		section = fmt.Sprintf(", sectionName: %q", section)
	}
	return fmt.Sprintf(gatewayHead, "HTTPRoute", name, "default", "{parentRefs: [{name: gw"+section+"}], "+spec+"}")
}

// ruleTo returns a rule that routes a path prefix to a Service.
func ruleTo(service, prefix string) string {
	return fmt.Sprintf("{matches: [{path: {value: %s}}], backendRefs: [{name: %s, port: 80}]}", prefix, service)
}

// serveObjects makes the test router serve the Hosts that servers compute from manifests. All of them use the test
// router's port, and each Service responds with its name.
func (s *testRouter) serveObjects(manifests ...string) {
	s.t.Helper()
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	cluster.Status.Level = object.Level
	objects := []object.Object{cluster}
	for _, text := range manifests {
		objects = append(objects, plantest.Desired(s.t, "test.yaml", text).Object)
	}
	view := statetest.New(s.t, objects...).View()
	u := &Update{Full: true}
	var known []string
	for key := range hosts.Keys(view) {
		host, ok := hosts.Get(view, key)
		if !ok {
			continue
		}
		host.Port = s.port
		u.Hosts = append(u.Hosts, *host)
		for _, rule := range host.Rules {
			for _, b := range rule.Backends {
				if b.Service != "" && !slices.Contains(known, b.Service) {
					known = append(known, b.Service)
				}
			}
		}
	}
	u.Services = namedServices(s.t, known...)
	s.Apply(u)
}

// The cases are those of the Gateway API's conformance tests, under their names.
func TestGatewayConformance(t *testing.T) {
	const all = "backendRefs: [{name: v1, port: 80}]"
	for name, tc := range map[string]struct {
		manifests []string
		want      map[string]string // by method, host and path, then headers
	}{
		"HTTPRouteHostnameIntersection": {
			manifests: []string{
				gatewayWith("very.specific.com", "*.wildcard.io", "*.anotherwildcard.io"),
				routeOf("a", "", `hostnames: [non.matching.com, "*.nonmatchingwildcard.io", very.specific.com], `+
					"rules: ["+ruleTo("v1", "/s1")+"]"),
				routeOf("b", "", "hostnames: [non.matching.com, wildcard.io, foo.wildcard.io, foo.bar.wildcard.io], "+
					"rules: ["+ruleTo("v2", "/s2")+"]"),
				routeOf("c", "", `hostnames: [non.matching.com, "*.specific.com"], rules: [`+ruleTo("v3", "/s3")+"]"),
				routeOf("d", "", `hostnames: ["*.anotherwildcard.io"], rules: [`+ruleTo("v4", "/s4")+"]"),
				routeOf("e", "", `hostnames: [specific.but.wrong.com, wildcard.io], rules: [`+ruleTo("v5", "/s5")+"]"),
			},
			want: map[string]string{
				"GET very.specific.com/s1":          "200 v1",
				"GET very.specific.com:1234/s1":     "200 v1",
				"GET non.matching.com/s1":           "404 Not Found",
				"GET foo.nonmatchingwildcard.io/s1": "404 Not Found",
				"GET foo.wildcard.io/s1":            "404 Not Found",
				"GET very.specific.com/other":       "404 Not Found",
				"GET foo.wildcard.io/s2":            "200 v2",
				"GET foo.bar.wildcard.io/s2":        "200 v2",
				"GET wildcard.io/s2":                "404 Not Found",
				"GET very.specific.com/s2":          "404 Not Found",
				"GET very.specific.com/s3":          "200 v3",
				"GET foo.specific.com/s3":           "404 Not Found",
				"GET foo.anotherwildcard.io/s4":     "200 v4",
				"GET foo.bar.anotherwildcard.io/s4": "200 v4",
				"GET anotherwildcard.io/s4":         "404 Not Found",
				"GET specific.but.wrong.com/s5":     "404 Not Found",
				"GET wildcard.io/s5":                "404 Not Found",
			},
		},
		"GatewayHTTPListenerIsolation": {
			manifests: []string{
				gatewayWith("", "*.example.com", "*.foo.example.com", "abc.foo.example.com"),
				routeOf("a", "on.", `hostnames: [bar.com, "*.example.com", "*.foo.example.com", abc.foo.example.com], `+
					"rules: ["+ruleTo("v1", "/empty")+"]"),
				routeOf("b", "on.any.example.com", `hostnames: [bar.com, "*.example.com", abc.foo.example.com], `+
					"rules: ["+ruleTo("v2", "/wildcard")+"]"),
				routeOf("c", "on.any.foo.example.com", `rules: [`+ruleTo("v3", "/foo")+"]"),
				routeOf("d", "on.abc.foo.example.com", `hostnames: ["*.example.com"], rules: [`+
					ruleTo("v4", "/abc")+"]"),
			},
			want: map[string]string{
				"GET bar.com/empty":                "200 v1",
				"GET bar.com/wildcard":             "404 Not Found",
				"GET bar.example.com/wildcard":     "200 v2",
				"GET bar.example.com/empty":        "404 Not Found",
				"GET bar.foo.example.com/foo":      "200 v3",
				"GET bar.foo.example.com/wildcard": "404 Not Found",
				"GET abc.foo.example.com/abc":      "200 v4",
				"GET abc.foo.example.com/foo":      "404 Not Found",
				"GET abc.foo.example.com/wildcard": "404 Not Found",
				"GET abc.foo.example.com/empty":    "404 Not Found",
			},
		},
		"HTTPRouteMatching": {
			manifests: []string{gatewayWith(""), routeOf("a", "", `rules: [
 {matches: [{path: {value: /}}, {headers: [{name: version, value: one}]}], backendRefs: [{name: v1, port: 80}]},
 {matches: [{path: {value: /v2}}, {headers: [{name: version, value: two}]}], backendRefs: [{name: v2, port: 80}]},
 {matches: [{path: {type: Exact, value: /v2/exact}}], backendRefs: [{name: v3, port: 80}]},
 {matches: [{path: {value: /v2}, method: POST}], backendRefs: [{name: v4, port: 80}]},
 {matches: [{path: {value: /v2}, queryParams: [{name: animal, value: whale}]}], backendRefs: [{name: v5, port: 80}]},
 {matches: [{path: {type: RegularExpression, value: "/item-[0-9]+"}}], backendRefs: [{name: v6, port: 80}]}]`)},
			want: map[string]string{
				"GET x/":                 "200 v1",
				"GET x/example":          "200 v1",
				"GET x/ Version:one":     "200 v1",
				"GET x/v2":               "200 v2",
				"GET x/v2/example":       "200 v2",
				"GET x/v2example":        "200 v1",
				"GET x/ Version:two":     "200 v2",
				"GET x/v2/exact":         "200 v3",
				"POST x/v2":              "200 v4",
				"GET x/v2?animal=whale":  "200 v5",
				"GET x/v2?animal=whales": "200 v2",
				"GET x/item-12":          "200 v6",
				"GET x/item-12/a":        "200 v1",
			},
		},
		"HTTPRouteMatchingAcrossRoutes": {
			manifests: []string{
				gatewayWith(""),
				routeOf("part1", "", `hostnames: [example.com, example.net], rules: [`+ruleTo("v1", "/")+"]"),
				routeOf("part2", "", `hostnames: [example.com], rules: [`+ruleTo("v2", "/v2")+"]"),
				routeOf("rest", "", `hostnames: ["*.com"], rules: [`+ruleTo("v3", "/v3")+"]"),
				routeOf("last", "", `hostnames: [a.com], rules: [`+ruleTo("v4", "/v4")+"]"),
			},
			want: map[string]string{
				"GET example.com/":        "200 v1",
				"GET example.com/v2/x":    "200 v2",
				"GET example.net/v2":      "200 v1",
				"GET a.com/v4":            "200 v4",
				"GET a.com/v3":            "200 v3", // of the route with the wildcard
				"GET sub.example.com/v3/": "200 v3",
			},
		},
		"HTTPRouteNoBackendRefs, HTTPRouteInvalidCrossNamespaceBackendRef": {
			manifests: []string{
				gatewayWith(""),
				routeOf("a", "", `rules: [{matches: [{path: {value: /none}}]},
 {matches: [{path: {value: /away}}], backendRefs: [{name: v1, namespace: other, port: 80}]},
 {matches: [{path: {value: /zero}}], backendRefs: [{name: v1, port: 80, weight: 0}]}]`),
			},
			want: map[string]string{
				"GET x/none": "500 Internal Server Error",
				"GET x/away": "500 Internal Server Error",
				"GET x/zero": "500 Internal Server Error",
				"GET x/":     "404 Not Found",
			},
		},
		"HTTPRouteReferenceGrant": {
			manifests: []string{
				gatewayWith(""),
				routeOf("a", "", "rules: [{backendRefs: [{name: v1, namespace: other, port: 80}]}]"),
				fmt.Sprintf(gatewayHead, "ReferenceGrant", "grant", "other", "{to: [{kind: Service, name: v1}], "+
					"from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}]}"),
			},
			want: map[string]string{"GET x/": "503 Service Unavailable"}, // the test router has no such Service
		},
		"HTTPRouteRedirectHostAndStatus, …Scheme, …Path, …Port, …PortAndScheme": {
			manifests: []string{gatewayWith(""), routeOf("a", "", `rules: [
 {matches: [{path: {value: /host}}], filters: [{type: RequestRedirect, requestRedirect: {hostname: example.org}}]},
 {matches: [{path: {value: /status}}], filters: [{type: RequestRedirect,
  requestRedirect: {scheme: https, statusCode: 301}}]},
 {matches: [{path: {value: /old}}], filters: [{type: RequestRedirect,
  requestRedirect: {scheme: http, port: 8080, path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]},
 {matches: [{path: {value: /full}}], filters: [{type: RequestRedirect,
  requestRedirect: {scheme: http, path: {type: ReplaceFullPath, replaceFullPath: /all}}}]}]`)},
			want: map[string]string{
				"GET x/host":   "302 http://example.org:PORT/host",
				"GET x/status": "301 https://x/status",
				"GET x/old/a":  "302 http://x:8080/new/a",
				"GET x/full/a": "302 http://x/all",
			},
		},
		"GRPCExactMethodMatching, with the precedence of the specification": {
			manifests: []string{gatewayWith(""), fmt.Sprintf(gatewayHead, "GRPCRoute", "a", "default", `{
 parentRefs: [{name: gw}], rules: [{},
 {matches: [{method: {method: Get}}], backendRefs: [{name: v1, port: 81}]},
 {matches: [{method: {service: shop.Cart}}]},
 {matches: [{method: {service: shop.Cart, method: Add}}], backendRefs: [{name: v1, port: 81}]}]}`)},
			want: map[string]string{ // 500 comes from rules without a backend, 503 from rules with an unknown port
				"POST x/shop.Cart/Add": "503 Service Unavailable",
				"POST x/shop.Cart/Get": "500 Internal Server Error",
				"POST x/shop.Item/Get": "503 Service Unavailable",
				"POST x/shop.Item/Add": "500 Internal Server Error",
			},
		},
		"HTTPRouteSimpleSameNamespace": {
			manifests: []string{gatewayWith(""), routeOf("a", "", "rules: [{"+all+"}]")},
			want:      map[string]string{"GET x/": "200 v1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestRouter(t)
			s.serveObjects(tc.manifests...)
			for request, want := range tc.want {
				method, where, _ := strings.Cut(request, " ")
				where, header, _ := strings.Cut(where, " ")
				req := s.request(method, where, "")
				if key, value, ok := strings.Cut(header, ":"); ok {
					req.Header.Set(key, value)
				}
				response := s.do(req)
				got := response.summary()
				if at := response.header.Get("Location"); at != "" {
					got = fmt.Sprint(response.code, " ", at)
				}
				if want = strings.Replace(want, "PORT", fmt.Sprint(s.port), 1); got != want {
					t.Errorf("%s: %s, want %s", request, got, want)
				}
			}
		})
	}
}

// HTTPRouteCORS.
func TestCORSFilterOfHTTPRoute(t *testing.T) {
	s := newTestRouter(t)
	some, any := prefixRule("web", "/some"), prefixRule("web", "/any")
	some.Filters.CORS = &ingress.CORS{
		Origins:     []string{"https://www.foo.com", "https://*.bar.com"},
		Methods:     []string{"GET", "OPTIONS"},
		Headers:     []string{"x-header-1", "x-header-2"},
		Expose:      []string{"x-header-3"},
		Credentials: true,
		MaxAge:      3600,
	}
	any.Filters.CORS = &ingress.CORS{Origins: []string{"*"}, Methods: []string{"*"}, Headers: []string{"*"}, MaxAge: 5}
	any.Filters.CORS.Credentials = true
	s.Apply(&Update{Hosts: []ingress.Host{s.host("x", some, any)}, Services: namedServices(t, "web")})
	const response = "GET, OPTIONS|x-header-1, x-header-2|x-header-3|true|3600"
	for name, tc := range map[string]struct {
		method, where, origin string
		code                  int
		want                  string // origin | methods | headers | exposed | credentials | max age
	}{
		"an allowed origin":        {"OPTIONS", "x/some", "https://www.foo.com", 204, response},
		"a wildcard":               {"OPTIONS", "x/some", "https://a.b.bar.com", 204, response},
		"another port":             {"OPTIONS", "x/some", "https://a.bar.com:8443", 204, ""},
		"another origin":           {"OPTIONS", "x/some", "https://foobar.com", 204, ""},
		"a request":                {"GET", "x/some", "https://www.foo.com", 200, "||x-header-3|true|"},
		"a request of another one": {"GET", "x/some", "https://foobar.com", 200, ""},
		"everything":               {"OPTIONS", "x/any", "http://any:1", 204, "PUT|x-mine||true|5"},
	} {
		req := s.request(tc.method, tc.where, "")
		req.Header.Set("Origin", tc.origin)
		req.Header.Set("Access-Control-Request-Method", http.MethodPut)
		req.Header.Set("Access-Control-Request-Headers", "x-mine")
		response := s.do(req)
		var got []string
		for _, key := range []string{
			"Allow-Methods", "Allow-Headers", "Expose-Headers", "Allow-Credentials", "Max-Age",
		} {
			got = append(got, response.header.Get("Access-Control-"+key))
		}
		want := tc.want
		origin := tc.origin
		if want == "" {
			want = "||||"
			origin = ""
		}
		if strings.Join(got, "|") != want || response.code != tc.code ||
			response.header.Get("Access-Control-Allow-Origin") != origin {
			t.Errorf("%s: %d with %v, want %q", name, response.code, response.header, want)
		}
	}
}
