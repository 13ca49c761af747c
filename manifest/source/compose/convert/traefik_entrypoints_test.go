package convert_test

import (
	"slices"
	"testing"
)

const (
	onEntryPoints = "http.routers.r.entrypoints="
	anyRoute      = "kind:IngressRoute"
	notServed     = "the router r is not served"
)

// proxyWith returns a project with Traefik, whose entry points web and websecure listen on 80 and 443.
func proxyWith(keys string, flags ...string) []string {
	flags = append(flags, "--entrypoints.web.address=:80", "--entrypoints.websecure.address=:443")
	return []string{"proxy/compose.yaml", "services:\n" + traefikService(keys, flags...)}
}

func TestPrivateEntryPointIsNotServed(t *testing.T) {
	const second, open = "http.routers.b.", "ports: ['80:80', '443:443'],"
	const sameHost, bypass = second + "rule=Host(`a.example.com`)", "would open its host"
	onOneAddress := proxyWith("ports: ['10.0.0.1:80:80', '10.0.0.1:443:443'],")
	behindRedirect := proxyWith("ports: ['80:80', '10.0.0.1:443:443'],",
		"--entrypoints.web.http.redirections.entrypoint.to=websecure")
	privateDefault := proxyWith(open, "--entrypoints.lan.address=:1", "--entrypoints.lan.asDefault=true")
	checkRoutes(t, map[string]routeCase{
		"an unknown one": {services: routedWeb(onEntryPoints + "web-internal"), want: notServed, not: anyRoute},
		"misspelled":     {services: routedWeb(onEntryPoints + "websecur"), problem: "did you mean websecure?"},
		"beside HTTPS": {services: routedWeb(onEntryPoints + "websecure,vpn"),
			want: "entryPoints:[websecure] … served only on ports 80 and 443"},
		"beside HTTP, which may redirect": {services: routedWeb(onEntryPoints + "web,vpn"), not: anyRoute},
		"beside a public router": {services: routedWeb(onEntryPoints+"vpn", sameHost, second+"entrypoints=websecure"),
			want: "name:b,namespace:shop … " + notServed},
		"beside a router for HTTP": {services: routedWeb(onEntryPoints+"vpn", sameHost, second+"entrypoints=web"),
			problem: bypass},
		"beside a router for all": {services: routedWeb(onEntryPoints+"vpn", sameHost), problem: bypass},
		"TCP": {services: labeledService("db", "", "tcp.routers.r.rule=HostSNI(`*`)", "tcp.routers.r.tls=true"),
			want: notServed, not: anyRoute},

		"on one address":    {services: routedWeb(onEntryPoints + "websecure"), more: onOneAddress, not: anyRoute},
		"all are private":   {services: routedWeb(), more: onOneAddress, want: notServed, not: anyRoute},
		"not published":     {services: routedWeb(), more: proxyWith(""), want: notServed, not: anyRoute},
		"behind a redirect": {services: routedWeb(onEntryPoints + "web"), more: behindRedirect, not: anyRoute},
		"a private default": {services: routedWeb(), more: privateDefault, want: notServed, not: anyRoute},
		"not the default":   {services: routedWeb(onEntryPoints + "websecure"), more: privateDefault, want: anyRoute},
		"two Traefiks": {services: routedWeb(), problem: "listens on one address", more: slices.Concat(
			proxyWith("ports: ['80:80', '443:443', '10.0.0.1:8443:443'],"),
			[]string{"b/compose.yaml", "services:\n" + traefikService("")})},
	})
}

func TestMiddlewaresOfEntryPointGuardItsRouters(t *testing.T) {
	const keys = "ports: ['80:80', '443:443'], volumes: ['./conf:/conf'],"
	const flag, provider = "--entrypoints.websecure.http.middlewares=", "--providers.file.directory=/conf"
	const both = "middlewares:[{name:lan.file,namespace:proxy},{name:zip.file,namespace:proxy}"
	proxy := func(static string, flags ...string) []string {
		return append(proxyWith(keys, append(flags, provider)...), "proxy/conf/traefik.yml", static, "proxy/conf/a.yml",
			"http: {middlewares: {lan: {ipAllowList: {sourceRange: [10.0.0.0/8]}}, zip: {compress: {}}}}")
	}
	const static = "entryPoints:\n websecure:\n  http:\n   middlewares:"
	own := routedWeb("http.routers.r.middlewares=m", "http.middlewares.m.retry.attempts=1")
	checkRoutes(t, map[string]routeCase{
		"before its own": {services: own, more: proxy("", flag+"lan@file,zip@file"), want: both + ",{name:m}]"},
		"two flags":      {services: routedWeb(), more: proxy("", flag+"lan@file", flag+"zip@file"), want: both},
		"a list": {services: routedWeb(), want: both,
			more: proxy(static + " # all\n    - lan@file # a\n\n    # - b@file\n    - 'zip@file'")},
		"a list in one line": {services: routedWeb(), more: proxy(static + " [lan@file, 'zip@file']"), want: both},
		"an unreadable list": {services: routedWeb(), more: proxy(static + " [lan@file,\n    b]"),
			problem: "may guard"},
		"another entry point": {services: routedWeb(onEntryPoints + "web"), more: proxy("", flag+"lan@file"),
			want: anyRoute, not: "lan.file"},
		"HTTP, but with TLS": {services: routedWeb(onEntryPoints+"web", "http.routers.r.tls=true"),
			more: proxy("", flag+"lan@file"), not: anyRoute},
		"a missing one": {services: routedWeb(), more: proxy("", flag+"sso@file"), problem: "sso@file is not defined"},
	})
}

func TestErrorPagesHaveNoEffect(t *testing.T) {
	pages := func(status string) string {
		return routedWeb("http.routers.r.middlewares=m", "http.middlewares.m.errors.status="+status)
	}
	checkRoutes(t, map[string]routeCase{
		"error pages":    {services: pages("400-599"), want: anyRoute + " … the service's own error pages"},
		"a sign-in page": {services: pages("401-403"), problem: "is not supported"},
	})
}
