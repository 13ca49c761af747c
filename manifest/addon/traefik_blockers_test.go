package addon_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// servicesOfTwoApps declares the Services web and alias with the same Pods, and the Service other.
const servicesOfTwoApps = `
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: alias}, spec: {selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: other}, spec: {selector: {app: other}, ports: [{port: 80}]}}
---
`

func openIngress(host, service string) string {
	return fmt.Sprintf("apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {name: open}\n"+
		"spec: {rules: [{host: %q, http: {paths: [{path: /, pathType: Prefix, "+
		"backend: {service: {name: %s, port: {number: 80}}}}]}}]}\n---\n", host, service)
}

func TestGuardedRouteThatIsOnlyStoredIsBlocked(t *testing.T) {
	const (
		match   = "Host(`a.w.test`) && PathPrefix(`/admin`)"
		web     = "services: [{name: web, port: 80}]"
		sticky  = "services: [{name: web, port: 80, sticky: {cookie: {name: a}}}]"
		gateway = "apiVersion: gateway.networking.k8s.io/v1\nmetadata: {name: open}\n"
		routeTo = gateway + "kind: Gateway\n" +
			"spec: {gatewayClassName: mainstay, listeners: [{name: a, port: 80, protocol: HTTP}]}\n---\n" + gateway +
			"kind: %s\nspec: {parentRefs: [{name: open}], rules: [{backendRefs: [{name: web, port: 80}]}]}\n---\n"
	)
	admin := func(spec, route string) string {
		return traefikObject("IngressRoute", "admin", "{"+spec+" routes: [{match: '"+match+"', "+route+"}]}")
	}
	fromFile, open := admin("", "middlewares: [{name: auth@file}], "+web), openIngress("a.w.test", "web")
	openRoute := traefikObject("IngressRoute", "open", "{routes: [{match: 'Host(`a.w.test`)', "+web+"}]}")
	middlewares := traefikObject("Middleware", "zip", "{compress: {}}") +
		traefikObject("Middleware", "lan", "{ipAllowList: {sourceRange: [10.0.0.1]}}")
	weighted := admin("", "middlewares: [{name: lan}], services: [{name: both, kind: TraefikService}]")
	for name, tc := range map[string]struct{ manifests, bypass string }{
		"Ingress":            {fromFile + open, "Ingress"},
		"wildcard":           {fromFile + openIngress("*.w.test", "web"), "Ingress"},
		"any host":           {fromFile + openIngress("", "web"), "Ingress"},
		"same Pods":          {fromFile + openIngress("a.w.test", "alias"), "Ingress"},
		"HTTPRoute":          {fromFile + fmt.Sprintf(routeTo, "HTTPRoute"), "HTTPRoute"},
		"GRPCRoute":          {fromFile + fmt.Sprintf(routeTo, "GRPCRoute"), "GRPCRoute"},
		"TraefikService":     {weighted + openRoute, "IngressRoute"},
		"TLS options":        {admin("tls: {options: {name: mtls@file}},", web) + openRoute, "IngressRoute"},
		"Service's guard":    {admin("", "services: [{name: web, middlewares: [{name: lan}]}]") + open, "Ingress"},
		"unsupported field":  {admin("", "middlewares: [{name: lan}], "+sticky) + open, "Ingress"},
		"Traefik runs":       {admin("", "middlewares: [{name: lan}], "+web) + open + ownTraefik, "Ingress"},
		"no guard":           {admin("", "middlewares: [{name: zip}], "+sticky) + open, ""},
		"Traefik, no guard":  {admin("", "middlewares: [{name: zip}], "+web) + open + ownTraefik, ""},
		"other host":         {fromFile + openIngress("b.w.test", "web"), ""},
		"other wildcard":     {fromFile + openIngress("*.x.test", "web"), ""},
		"other Pods":         {fromFile + openIngress("a.w.test", "other"), ""},
		"another controller": {strings.Replace(fromFile, "{ r", "{ingressClassName: internal, r", 1) + open, ""},
	} {
		text := traefikDefinitions() + servicesOfTwoApps + middlewares + tc.manifests
		set, problems := loadtest.Load(t, map[string]string{"a.yaml": text})
		blocked := false
		for _, o := range set.Objects {
			if r, ok := o.Object.(*traefikapi.IngressRoute); ok && r.Name == "admin.blocked" {
				route := r.Spec.Routes[0]
				blocked = route.Match == match && len(route.Middlewares) == 1 && len(route.Services) == 0
			}
		}
		notes := fmt.Sprint(set.Notes)
		noted := strings.Contains(notes, "is only stored, and "+tc.bypass+" default/open")
		if want := tc.bypass != ""; len(problems) > 0 || blocked != want || noted != want {
			t.Errorf("%s: blocked: %t, problems: %v, notes: %s", name, blocked, problems, notes)
		}
	}
}

func TestIngressOrHTTPRouteMayNotNameMiddlewareThatIsOnlyStored(t *testing.T) {
	annotated := strings.Replace(openIngress("a.test", "web"), "{name: open}",
		"{name: open, annotations: {"+object.MiddlewaresAnnotation+": default-m@kubernetescrd}}", 1)
	const filtered = "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {name: open}\n" +
		"spec: {rules: [{filters: [{type: ExtensionRef, " +
		"extensionRef: {group: traefik.io, kind: Middleware, name: m}}]}]}\n---\n"
	for _, stored := range []string{
		traefikObject("Middleware", "m", "{plugin: {a: {}}}"),
		traefikObject("Middleware", "m", "{chain: {middlewares: [{name: p}]}}") +
			traefikObject("Middleware", "p", "{plugin: {a: {}}}"),
		traefikObject("Middleware", "m", "{ipAllowList: {sourceRange: [10.0.0.1]}}") + ownTraefik,
	} {
		for _, user := range []string{annotated, filtered} {
			text := traefikDefinitions() + servicesOfTwoApps + user + stored
			if got := loadtest.ProblemsOf(t, map[string]string{"a.yaml": text}); !strings.Contains(got, "only stored") {
				t.Errorf("got %q for\n%s", got, user+stored)
			}
		}
	}
}
