package router

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// routeWithFilter returns an HTTPRoute whose rule for a prefix has one filter.
func routeWithFilter(name, prefix, filter string) string {
	backends := ", backendRefs: [{name: web, port: 80}]"
	if strings.Contains(filter, "Redirect") {
		backends = ""
	}
	const rule = "rules: [{matches: [{path: {value: %q}}], filters: [%s]%s}]"
	return routeOf(name, "", fmt.Sprintf(rule, prefix, filter, backends))
}

func replacePrefixFilter(value string) string {
	const filter = "{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: %q}}}"
	return fmt.Sprintf(filter, value)
}

// prefixRewriteManifests returns the two ways to replace /strip by another prefix for the Service web.
func prefixRewriteManifests(by string) map[string][]string {
	return map[string][]string{
		"HTTPRoute": {gatewayWith(""), routeWithFilter("r", "/strip", replacePrefixFilter(by))},
		"Ingress":   {ingressOf("web", "", "/strip(/|$)(.*)", "rewrite-target="+by+"$2")},
	}
}

func TestPathRewritePreservesSuffix(t *testing.T) {
	for kind, manifests := range prefixRewriteManifests("/new/") {
		t.Run(kind, func(t *testing.T) {
			d := newManifestRouter(t, manifests...)
			for _, rest := range []string{
				"", "api/queues/%2F/jobs", "api/queues/%2f", "%2F", "fetch/http://x/y", "/x//", "a/./b/../c",
				"a%2F..%2Fb", "%41%20%25%3F+;v=1", "a%2Fb|c[0]{ü}", "a%0Ab", "%FF", "x?b=%2f&a;c&&%zz", "x?",
			} {
				d.want(t, fromOutside, map[string]string{
					"80 a /strip/" + rest:          "web /new/" + rest,
					"80 a //%73trip/" + rest:       "web /new/" + rest,
					"80 a /strip/../strip/" + rest: "web /new/" + rest,
				})
			}
		})
	}
}

func TestPathRewriteRejectsTraversal(t *testing.T) {
	for kind, manifests := range prefixRewriteManifests("/public/") {
		t.Run(kind, func(t *testing.T) {
			newManifestRouter(t, manifests...).want(t, fromOutside, map[string]string{
				"80 a /strip/../secret":              "404",
				"80 a /strip/%2e%2e%2fsecret":        "404",
				"80 a /strip/..;/secret":             "400",
				"80 a /strip/..%5Csecret":            "400",
				`80 a /strip/..\secret`:              "400",
				"80 a /strip/a%2Fb/../../secret":     "400",
				"80 a /strip/a%2Fb/%2e%2E/../secret": "400",
			})
		})
	}
	newManifestRouter(t,
		ingressOf("files", "a", "/static(.*)", "rewrite-target=/files/$1"),
		ingressOf("api", "b", "/(.*)", "rewrite-target=/api$1"),
	).want(t, fromOutside, map[string]string{
		"80 a /static../secret":     "400",
		"80 a /static%2e%2e/secret": "400",
		"80 a /static..x":           "files /files/..x",
		"80 b /x/../secret":         "400",
	})
}

func TestPathIsUnchangedWithoutRewrite(t *testing.T) {
	d := newManifestRouter(t, ingressOf("web", "a", "/", ""), ingressOf("admin", "a", "/admin", needsPassword))
	for _, target := range []string{"/a%2Fb|c", "//a//%2f/", "/a/../b", "/%61;b", "/ü", "/?a;b&%zz"} {
		d.want(t, fromOutside, map[string]string{"80 a " + target: "web " + target})
	}
}

func TestPathGuardCoversAllEncodings(t *testing.T) {
	d := newManifestRouter(t,
		ingressOf("web", "a", "/", ""),
		ingressOf("admin", "a", "/admin", needsPassword),
		ingressOf("pattern", "a", "/ops/.*$", "use-regex=true "+needsPassword),
		ingressOf("strip", "a", "/s/(.*)", "rewrite-target=/$1"),
		ingressOf("stripped", "a", "/s/internal", needsPassword),
		ingressOf("closed", "b", "/", needsPassword),
		ingressOf("open", "b", "/public", ""))
	for _, request := range []string{
		"a /%61dmin", "a //admin", "a /x/../admin", "a /x/%2e%2e/admin", "a /x%2F..%2Fadmin", "a /admin%2Fx",
		"a /admin/../x", "a /admin/%2e%2e/x", "a /admin/..%2Fx", "a /admin//../x", "a /x%2Fy/../admin",
		"a /admin;x/y", "a /x%2F..;%2Fadmin", "a /x/..;/admin", `a /x\..\admin`, "a /admin%5Cx", "a /ops/%0A/x",
		"a /S/internal", "a /s//internal", "a /s/x/..;/internal",
		"b /public%2Fx", "b /public/..;/x", "b /x/../public", "b /public/%2e%2e/x",
	} {
		d.want(t, fromOutside, map[string]string{"80 " + request: "401"})
	}
	d.want(t, fromOutside, map[string]string{
		"80 a /admin#x":           "web /admin%23x",
		"80 b /public/a%2Fb//c;d": "open /public/a%2Fb//c;d",
	})
	d.want(t, fromOutside, map[string]string{"80 a /admin/../x": "web /admin/../x"}, withPassword)
}

// On port 80, the guarded path only has a redirect to HTTPS.
func TestPathGuardOnHTTPSCoversHTTP(t *testing.T) {
	d := newManifestRouter(t, ingressOf("web", "a", "/", ""), ingressOf("admin", "a", "/admin", "tls "+needsPassword))
	outcomes := map[string]string{
		"80 a /admin;x/y":   "401",
		"80 a /admin/../x":  "401",
		"80 a /x/..;/admin": "401",
		"80 a /x;y":         "web /x;y",
	}
	d.want(t, fromOutside, outcomes)
	d.want(t, fromProxy, outcomes, "X-Forwarded-Proto: https")
	d.want(t, fromOutside, map[string]string{"80 a /admin/x;y": "https://a/admin/x;y"})
}

func TestPathGuardCoversCaseHiddenByRewrite(t *testing.T) {
	newManifestRouter(t,
		ingressOf("web", "a", "/Shop(/|$)(.*)", "rewrite-target=/$2"),
		ingressOf("admin", "a", "/Shop/AdminPanel/Users", needsPassword),
		ingressOf("strip", "b", "/s/(.*)", "rewrite-target=/$1"),
		ingressOf("stripped", "b", "/s/internal", needsPassword),
	).want(t, fromOutside, map[string]string{
		"80 a /shop/AdminPanel/Users": "401",
		"80 a /shop/Cart":             "web /Cart",
		"80 b /%C5%BF/internal":       "401", // Unicode folds the long s to s
	})
}

func TestPathTraversalCannotReachUnroutedPaths(t *testing.T) {
	newManifestRouter(t, ingressOf("web", "a", "/public", "")).want(t, fromOutside, map[string]string{
		"80 a /public/..;/secret": "400",
		"80 a /secret/../public":  "400",
		"80 a /public/a/../b":     "web /public/a/../b",
	})
	closed := routeOf("r", "", "rules: [{matches: [{path: {value: /admin}}]}, "+ruleTo("web", "/")+"]")
	newManifestRouter(t, gatewayWith(""), closed).want(t, fromOutside, map[string]string{"80 a /admin;x/y": "400"})
}

func TestPathsInManifestsKeepTheirEscapes(t *testing.T) {
	const full = "{type: ReplaceFullPath, replaceFullPath: '/new%20page/a%2Fb/50% off'}"
	const pattern = "rules: [{matches: [{path: {type: RegularExpression, value: '/r%20[a-z]+'}}], " +
		"backendRefs: [{name: web, port: 80}]}]"
	newManifestRouter(t, gatewayWith(""),
		routeWithFilter("a", "/full", "{type: URLRewrite, urlRewrite: {path: "+full+"}}"),
		routeWithFilter("b", "/moved", "{type: RequestRedirect, requestRedirect: {path: "+full+"}}"),
		routeWithFilter("c", "/old%20docs", replacePrefixFilter("/new%20docs")),
		routeOf("d", "", pattern),
		ingressOf("docs", "i", "/my%20docs", "app-root=/my%20docs"),
		ingressOf("groups", "i", "/caf%C3%A9%2B/(.*)", "rewrite-target=/a%20b/$1"),
	).want(t, fromOutside, map[string]string{
		"80 a /full":               "web /new%20page/a%2Fb/50%25%20off",
		"80 a /moved?a;b":          "http://a/new%20page/a%2Fb/50%25%20off?a;b",
		"80 a /old%20docs/%2F":     "web /new%20docs/%2F",
		"80 a /r%20x":              "web /r%20x",
		"80 i /my%20docs/x":        "docs /my%20docs/x",
		"80 i /":                   "http://i/my%20docs",
		"80 i /caf%c3%a9+/x%20%2F": "groups /a%20b/x%20%2F",
	})
}

func TestMirrorGetsPathAndQueryUnchanged(t *testing.T) {
	s := newTestRouter(t)
	copies := make(chan string, 1)
	mirror := startBackend(t, func(_ http.ResponseWriter, r *http.Request) { copies <- r.RequestURI })
	d := newManifestRouter(t, gatewayWith(""), routeWithFilter("r", "/strip",
		replacePrefixFilter("/a%20b")+", {type: RequestMirror, requestMirror: {backendRef: {name: mirror, port: 80}}}"))
	d.update.Hosts[0].Port = s.port
	d.update.Services = append(d.update.Services, serviceAt("mirror", mirror))
	s.Apply(d.update)
	s.get("a/strip/%2F//x?b;a")
	if got := <-copies; got != "/a%20b/%2F//x?b;a" {
		t.Errorf("the mirror got %s", got)
	}
}

func TestQueryMatchLeavesQueryUnchanged(t *testing.T) {
	const rule = "{matches: [{queryParams: [{name: v, value: '2'}]}], backendRefs: [{name: two, port: 80}]}"
	d := newManifestRouter(t, gatewayWith(""), routeOf("r", "", "rules: ["+rule+", "+ruleTo("web", "/")+"]"))
	d.want(t, fromOutside, map[string]string{
		"80 a /?v=2&f=a;b&z=1":  "two /?v=2&f=a;b&z=1",
		"80 a /?z=%zz&%76=%32":  "two /?z=%zz&%76=%32",
		"80 a /?v=1;first&v=2":  "web /?v=1;first&v=2",
		"80 a /?other=1;v=2&f=": "web /?other=1;v=2&f=",
	})
}

// Whatever follows the prefix, a backend that cleans paths sees the path that the rule has matched.
func TestPathRewriteKeepsRandomPathsInPrefix(t *testing.T) {
	parts := []string{"/", "/", "/", "%2F", ".", "..", "%2e", "a", "strip", ";", "%5C", "%25"}
	random := rand.New(rand.NewPCG(1, 2))
	for kind, manifests := range prefixRewriteManifests("/new/") {
		d := newManifestRouter(t, manifests...)
		for range 500 {
			target := "/strip/"
			for range random.IntN(9) {
				target += parts[random.IntN(len(parts))]
			}
			w := d.send(fromOutside, "GET 80 a "+target)
			got := strings.TrimSuffix(cleanPath(ingress.Decode(strings.TrimPrefix(w.Body.String(), "web "))), "/")
			want := strings.TrimSuffix("/new"+strings.TrimPrefix(cleanPath(ingress.Decode(target)), "/strip"), "/")
			refused := w.Code != http.StatusOK && strings.Contains(ingress.Decode(target), "..")
			if !refused && got != want {
				t.Errorf("%s: %s gives %d %s", kind, target, w.Code, w.Body)
			}
		}
	}
}
