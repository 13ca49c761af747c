package simulate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
)

func serviceFor(name, app string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: %s, namespace: default}, "+
		"spec: {selector: {app: %s}, ports: [{port: 80}]}}", name, app)
}

// site returns an Ingress that has a path for each Service.
func site(host string, services ...string) string {
	var paths []string
	for i, name := range services {
		const path = "{path: /%d, pathType: Prefix, backend: {service: {name: %s, port: {number: 80}}}}"
		paths = append(paths, fmt.Sprintf(path, i, name))
	}
	return fmt.Sprintf("{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: site, namespace: default}, "+
		"spec: {rules: [{host: %s, http: {paths: [%s]}}]}}", host, strings.Join(paths, ", "))
}

func TestPlanNamesHostsThatGoDown(t *testing.T) {
	const host = "shop.example.com"
	web, idle := deploy("web", "web:1", 1), serviceFor("idle", "nobody")
	s := clusterWith(t, nodes("n1"), web, idle, serviceFor("web", "web"), site(host, "web", "web"))
	for name, tc := range map[string]struct{ selector, site, want string }{
		"a typo in the selector": {"wbe", site(host, "web", "web"), "takes shop.example.com down"},
		"another Service":        {"web", site(host, "idle"), "takes shop.example.com down"},
		"one of two paths":       {"web", site(host, "web", "idle"), "takes parts of shop.example.com down"},
		"a path is removed":      {"web", site(host, "web"), ""},
		"a new path":             {"web", site(host, "web", "web", "idle"), ""},
		"a new host":             {"web", site("new.example.com", "idle"), ""},
	} {
		report := runPlan(t, s, web, idle, serviceFor("web", tc.selector), tc.site)
		if got := report.Pods.HostOutage(); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestP11PlanHidesEncryptedHostThatGoesDown(t *testing.T) {
	const gateway = `{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: g, namespace: default},
  spec: {gatewayClassName: mainstay, listeners: [{name: h, port: 80, protocol: HTTP, hostname: secret.example.com}]}}`
	const route = `{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: r, namespace: default},
  spec: {parentRefs: [{name: g}], rules: [{backendRefs: [{name: web, port: 80}]}]}}`
	const traefik = "{apiVersion: traefik.io/v1alpha1, kind: IngressRoute, metadata: {name: t, namespace: default}, " +
		"spec: {routes: [{kind: Rule, match: 'Host(`t.example.com`)', services: [{name: web, port: 80}]}]}}"
	declared := desired(t, site("hidden.example.com", "web"), gateway, traefik, route,
		serviceFor("web", "web"), deploy("web", "web:1", 1))
	for i, field := range []string{"spec.rules.0.host", "spec.listeners.0.hostname", "spec.routes.0.match"} {
		declared[i].Encrypted = []object.EncryptedField{{Path: strings.Split(field, "."), Digest: "digest"}}
	}
	s := clusterWith(t, nodes("n1"))
	if err := simulate.ApplyAndConverge(t.Context(), s, liveCluster(), declared); err != nil {
		t.Fatal(err)
	}
	withoutPods := declared[:len(declared)-1]
	report, err := simulate.Run(t.Context(), s.View(), liveCluster(), withoutPods, simulate.Commit{})
	const want = "takes HTTPRoute default/r, Ingress default/site, IngressRoute default/t down"
	if got := report.Pods.HostOutage(); err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
