package convert_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

const sharedNetwork = "networks: {default: {name: proxy}}\n"

// routeCase is the project shop and further files. It has one problem, or else parts of routesText.
type routeCase struct {
	services           string
	more               []string
	want, not, problem string
}

func checkRoutes(t *testing.T, cases map[string]routeCase) {
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			set, problems := loadRoutes(t, tc.services, tc.more...)
			if len(problems) != min(1, len(tc.problem)) || !strings.Contains(fmt.Sprint(problems), tc.problem) {
				t.Fatalf("got the problems %q, want %q", problems, tc.problem)
			}
			got := routesText(set)
			for part := range strings.SplitSeq(tc.want, " … ") {
				if !strings.Contains(got, part) || tc.not != "" && strings.Contains(got, tc.not) {
					t.Fatalf("want %q and no %q in\n%s", part, tc.not, got)
				}
			}
		})
	}
}

func authenticatedWeb() string {
	return routedWeb("http.routers.r.middlewares=m", "http.middlewares.m.forwardauth.address=http://sso:91/v")
}

const authProject = "services: {server: {image: auth, container_name: sso}}\n" + sharedNetwork

func TestForwardAuthFindsServiceOfAnotherProject(t *testing.T) {
	skipAuth := fmt.Sprintf(routesCluster, "skip: [{kind: Project, name: auth}]")
	checkRoutes(t, map[string]routeCase{
		"on a shared network": {services: authenticatedWeb(), more: []string{"auth/compose.yaml", authProject},
			want: "address:http://route-server.auth.svc:91/v … name:route-server,namespace:auth … port:91"},
		"its own comes first": {services: authenticatedWeb() + "  sso: {image: auth}\n",
			more: []string{"auth/compose.yaml", authProject}, want: "http://route-sso:91/v", not: "route-server"},
		"on a private network": {services: authenticatedWeb(),
			more: []string{"auth/compose.yaml", "services: {sso: {image: auth}}"}, problem: "names no service"},
		"skipped": {services: authenticatedWeb(),
			more: []string{"auth/compose.yaml", authProject, "mainstay.yaml", skipAuth}, problem: "names no service"},
		"in two projects": {services: authenticatedWeb(),
			more: []string{"a/compose.yaml", "services: {sso: {image: a}}\n" + sharedNetwork,
				"auth/compose.yaml", authProject},
			problem: "in both a and auth"},
	})
}

// fileProvider returns a project with Traefik, whose file provider reads conf/a.yml, and further files.
func fileProvider(dynamic string, more ...string) []string {
	proxy := traefikService("volumes: ['./conf:/conf', './old:/old'],", "--providers.file.directory=/conf")
	return append(more, "proxy/compose.yaml", "services:\n"+proxy, "proxy/conf/a.yml", dynamic)
}

func TestMiddlewaresOfTraefiksFilesGuardRoutes(t *testing.T) {
	const lan = "http: {middlewares: {lan: {ipAllowList: {sourceRange: [10.0.0.0/8, 10.1.1.1]}}, idle: {plugin: {}}}}"
	const chain = `http:
  middlewares:
    lan: {chain: {middlewares: [zip, sso, strip]}}
    zip: {compress: {}}
    sso: {forwardAuth: {address: "http://sso:91"}}
    strip: {stripPrefixRegex: {regex: ["/a{1,2}"]}}`
	const manifest = "{apiVersion: %s/v1alpha1, kind: Middleware, metadata: {name: lan}, spec: {compress: {}}}"
	web := routedWeb("http.routers.r.middlewares=lan@file")
	only := func(middleware string) []string { return fileProvider("http:\n middlewares:\n  lan: " + middleware) }
	checkRoutes(t, map[string]routeCase{
		"only those in use": {services: web, more: fileProvider(lan), not: "idle",
			want: "middlewares:[{name:lan.file,namespace:proxy}] … sourceRange:[10.0.0.0/8,10.1.1.1]"},
		"a chain": {services: web, more: fileProvider(chain, "auth/compose.yaml", authProject),
			want: "{name:zip.file,namespace:proxy} … http://route-server.auth.svc:91 … regex:[/a{1,2}]"},
		"a manifest comes first": {services: web, not: "lan.file", want: "{name:lan,namespace:default}",
			more: fileProvider(lan, "m.yaml", fmt.Sprintf(manifest, "traefik.io"))},
		"also one of Traefik 2": {services: web, not: "lan.file", want: "{name:lan,namespace:default}",
			more: fileProvider(lan, "m.yaml", fmt.Sprintf(manifest, "traefik.containo.us"))},
		"in a checkout on the host": {services: web, want: "name:lan.file … is a path of the host", more: []string{
			"proxy/conf/a.yml", lan, "proxy/compose.yaml",
			"services:\n" + traefikService("volumes: ['/srv/proxy/conf:/conf'],", "--providers.file.directory=/conf"),
		}},
		"a file that Traefik does not read": {services: web, more: fileProvider("{}", "proxy/old/a.yml", lan),
			problem: "lan@file is not defined"},
		"defined twice": {services: web, more: fileProvider(lan, "proxy/conf/b.yml", lan),
			problem: "lan@file is not defined exactly once"},
		"a plugin": {services: web, more: only("{plugin: {a: b}}"),
			problem: "proxy/conf/a.yml:3:21: http.middlewares.lan.plugin.a: is not supported"},
		"an invalid value": {services: web, more: only("{ipAllowList: {sourceRange: [a]}}"),
			problem: "proxy/conf/a.yml:3:"},
		"a template": {services: web, more: only("{basicAuth: {users: ['{{ env `A` }}']}}"), problem: "is a template"},
		"a token": {services: web, more: only("{headers: {customRequestHeaders: {X-Api-Key: a}}}"),
			problem: "seems to be secret"},
		"nothing": {services: web, more: only("{}"), problem: "exactly one type"},
	})
}

func TestP9UnsupportedMiddlewareIsRejectedOnlyWhereItIsUsed(t *testing.T) {
	const m, uses = "http.middlewares.", "http.routers.r.middlewares="
	const refused = "uses the middleware sso@docker, which is not supported: auth/compose.yaml:2: "
	auth := func(more ...string) []string {
		labels := labeledService("a", "", m+"sso.plugin.oidc.secret=$TOKEN", m+"zip.compress=true",
			m+"all.chain.middlewares=inner", m+"inner.chain.middlewares=zip,sso")
		return append(more, "auth/compose.yaml", "services:\n"+labels, "auth/.env", "TOKEN=sesame")
	}
	proxy := traefikService("ports: ['443:1'],", "--entrypoints.in.address=:1",
		"--entrypoints.in.http.middlewares=sso@docker")
	namesake := "services:\n" + labeledService("b", "", m+"sso.compress=true")
	checkRoutes(t, map[string]routeCase{
		"unused": {services: routedWeb(uses + "zip"), more: auth(), not: "sesame",
			want: "name:zip,namespace:auth … auth/compose.yaml:2: … the middleware is skipped"},
		"no part of it stays": {services: routedWeb(m+"m.basicauth.users=a:b", m+"m.basicauth.usersfile=/a"),
			want: "the middleware is skipped", not: "m.users"},
		"by a router":       {services: routedWeb(uses + "zip,sso"), more: auth(), problem: refused},
		"through chains":    {services: routedWeb(uses + "all"), more: auth(), problem: "uses the middleware all@"},
		"by an entry point": {services: routedWeb() + proxy, more: auth(), problem: refused},
		"with a namesake": {services: routedWeb(uses + "sso"), more: auth("b/compose.yaml", namesake),
			problem: refused},
		"its own comes first": {services: routedWeb(uses+"sso", m+"sso.compress=true"), more: auth()},
		"by a router without a service": {services: routedWeb(uses+"sso", "http.routers.r.service=noop@internal"),
			more: auth(), want: "name:noop@internal … only responds with an error", not: "route-web"},
		"unused TLS options": {services: routedWeb("tls.options.a.minversion=x"), want: "needs a TLSOption"},
		"used TLS options": {services: routedWeb("tls.options.a.minversion=x", "http.routers.r.tls.options=a"),
			problem: "TLSOption default/a is not declared"},
		"default TLS options": {services: routedWeb("tls.options.default.clientauth.cafiles=a"),
			problem: "is not a label of Traefik"},
	})
}

func TestP9RoutersOfTraefiksFilesAreNamed(t *testing.T) {
	const note = "the router nas is not served"
	checkRoutes(t, map[string]routeCase{
		"YAML": {services: routedWeb(), more: fileProvider("http:\n  routers: {nas: {service: a}}"),
			want: "proxy/conf/a.yml:2:13: routers.nas: " + note},
		"TOML": {services: routedWeb(), more: fileProvider("{}", "proxy/conf/b.toml", "[tcp.routers.nas]\nrule = 'a'"),
			want: "proxy/conf/b.toml:1:1: routers.nas: " + note},
		"a template": {services: routedWeb(), more: fileProvider("http:\n routers:\n  nas:\n   a: {{ b }}: ["),
			want: note},
		"on the host": {services: traefikService("", "--providers.file.filename=/a.yml"),
			want: "reads files that Git does not have"},
		"no provider": {services: traefikService(""), not: "not served"},
	})
}

func TestLabelsRelyOnTraefikOfAnotherProject(t *testing.T) {
	proxy := func(flags ...string) []string {
		return []string{"proxy/compose.yaml", "services:\n" + traefikService("ports: ['443:1'],", flags...)}
	}
	rule := func(action string) []string {
		return proxy("--providers.docker.defaultRule=Host(`" + action + ".org`)")
	}
	noRule := labeledService("my_web", "expose: [80],", "http.routers.r.tls=true")
	notEnabled := strings.Replace(routedWeb(), "traefik.enable=true, ", "", 1)
	checkRoutes(t, map[string]routeCase{
		"an entry point": {services: routedWeb("http.routers.r.entrypoints=in"),
			more: proxy("--entrypoints.in.address=:1"), want: "entryPoints:[websecure]"},
		"a private entry point": {services: routedWeb("http.routers.r.entrypoints=in"),
			more: proxy("--entrypoints.in.address=:2"), want: "may be private", not: "IngressRoute"},
		"exposed by default": {services: notEnabled, more: proxy(), want: "Host(`a.example.com`)"},
		"not exposed": {services: notEnabled, more: proxy("--providers.docker.exposedByDefault=false"),
			problem: "traefik.enable=true"},
		"two Traefiks": {services: notEnabled, problem: "traefik.enable=true",
			more: append(proxy(), "b/compose.yaml", "services:\n"+traefikService(""))},
		"a rule by name": {services: noRule, more: rule("{{ .Name }}"), want: "Host(`my-web-shop.org`)"},
		"a rule by container": {services: noRule, more: rule("{{ normalize .ContainerName }}"),
			want: "Host(`shop-my-web-1.org`)"},
		"a rule by service": {services: noRule, want: "Host(`my-web.org`)",
			more: rule(`{{ normalize (index .Labels "com.docker.compose.service") }}`)},
		"another rule": {services: noRule, more: rule("{{ lower .Name }}"), problem: "the router has no rule"},
	})
}

func TestTraefiksSettingsAreFoundInDirectoryMountedByHostPath(t *testing.T) {
	const settings = `entryPoints:
  websecure:
    address: :443
    http:
      middlewares: [lan@file]
providers:
  file:
    filename: /etc/traefik/a.yml
  docker:
    defaultRule: "Host(` + "`{{ .Name }}.org`" + `)"
`
	proxy := func(mount, more string) []string {
		return []string{
			"proxy/compose.yaml",
			"services: {proxy: {image: traefik, ports: ['443:443'], volumes: ['" + mount + ":/etc/traefik']}}",
			"proxy/traefik.yml", settings + more,
			"proxy/manifest.yml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: beside}}",
			"proxy/a.yml", "http: {middlewares: {lan: {ipAllowList: {sourceRange: [10.0.0.0/8]}}}}",
		}
	}
	noRule := labeledService("web", "expose: [80],", "http.routers.r.tls=true")
	checkRoutes(t, map[string]routeCase{
		"with the entry point's guard": {services: noRule, more: proxy("/srv/proxy/", ""),
			want: "Host(`web-shop.org`) … middlewares:[{name:lan.file,namespace:proxy}]"},
		"a router with a rule": {services: routedWeb(), more: proxy("/srv/proxy", ""), want: "name:lan.file"},
		"manifests stay":       {services: routedWeb(), more: proxy("/srv/proxy", ""), want: "name:beside"},
		"a guard would be lost": {services: noRule, more: proxy("/srv/proxy", "    constraints: a\n"),
			problem: "constraints"},
		"another directory": {services: noRule, more: proxy("/srv/other", ""), problem: "the router has no rule"},
	})
}

func TestP9LabelsOfTraefik1AreNotesUnlessTheyGuard(t *testing.T) {
	const refused = "is not a label of Traefik 2 or 3"
	proxy := func(keys string) []string { return []string{"proxy/compose.yaml", "services: {proxy: {" + keys + "}}"} }
	old := labeledService("web", "", "frontend.rule=Host:a.org")
	cases := map[string]routeCase{
		"Traefik 2": {services: old, more: proxy("image: 'traefik:v2.8'"), not: "IngressRoute",
			want: "has no effect, as in Traefik 2 and 3 … gets no route"},
		"known by its settings": {services: routedWeb("admin.port=1", "frontend.passHostHeader=true"),
			more: proxy("image: traefik, command: --providers.docker"), want: "IngressRoute … has no effect"},
		"Traefik 1":          {services: old, more: proxy("image: 'traefik:1.7'"), problem: refused},
		"an unknown version": {services: old, more: proxy("image: traefik, command: --docker"), problem: refused},
		"no Traefik":         {services: old, problem: refused},
	}
	for _, guard := range []string{
		"frontend.auth.basic", "admin.frontend.auth.forward.address", "frontend.whiteList.sourceRange",
		"frontend.entryPoints", "frontend.headers.allowedHosts", "frontend.passTLSCert", "tags",
	} {
		cases[guard] = routeCase{services: routedWeb(guard + "=a"), more: proxy("image: traefik:3"), problem: refused}
	}
	checkRoutes(t, cases)
}

func TestChangeInOneProjectReachesItsNeighbor(t *testing.T) {
	var l load.Loader
	for _, service := range []string{"server", "other", "server"} {
		got := loadtest.Describe(t, &l, load.Files(map[string][]byte{
			"shop/compose.yaml": []byte("services:\n" + authenticatedWeb()),
			"auth/compose.yaml": []byte(strings.Replace(authProject, "server", service, 1)),
		}, ""))
		if !strings.Contains(got, "http://route-"+service+".auth.svc:91") {
			t.Errorf("want the service %s in\n%s", service, got)
		}
	}
}

func TestRequestHeaderTakesOnlyNamesFromEnv(t *testing.T) {
	header := func(text string) string { return routedWeb("http.middlewares.m.headers." + text) }
	env := []string{"shop/.env", "APP_URL=https://a.org\nUSER=ali\nHOOK_URL=https://a.org/x7Y\nSHARED=abc"}
	const request, refused = "customrequestheaders.", "has a value from .env"
	checkRoutes(t, map[string]routeCase{
		"an address":      {services: header(request + "X-Base=$APP_URL/a"), more: env, want: "X-Base:https://a.org/a"},
		"a user":          {services: header(request + "X-WebAuth-User=$USER"), more: env, want: "User:ali"},
		"a secret header": {services: header(request + "X-Api-Key=$USER"), more: env, problem: refused},
		"a secret path":   {services: header(request + "X-Base=$HOOK_URL"), more: env, problem: refused},
		"any other value": {services: header(request + "X-Base=$SHARED"), more: env, problem: refused},
		"SSLHost":         {services: header("SSLHost=a.org"), want: "SSLHost: has no effect"},
	})
}
