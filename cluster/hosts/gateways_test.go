package hosts

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func manifest(t *testing.T, kind, namespace, name, spec string) object.Object {
	t.Helper()
	const format = "apiVersion: gateway.networking.k8s.io/v1\nkind: %s\nmetadata: {namespace: %s, name: %s}\nspec: %s\n"
	return plantest.Desired(t, "a.yaml", fmt.Sprintf(format, kind, namespace, name, spec)).Object
}

// httpGateway is a Gateway for all hostnames on port 80.
const httpGateway = "{gatewayClassName: x, listeners: [{name: a, port: 80, protocol: HTTP}]}"

func TestGatewayListenerServesCertificates(t *testing.T) {
	store := statetest.New(t, cluster(), node("a", "192.0.2.1"),
		manifest(t, "Gateway", "infra", "gw", `{gatewayClassName: mainstay, listeners: [{name: a, port: 443,
			protocol: HTTPS, hostname: "*.example.com",
			tls: {certificateRefs: [{name: own}, {name: s, namespace: away}]}}]}`),
		manifest(t, "HTTPRoute", "infra", "web",
			"{parentRefs: [{name: gw}], hostnames: [a.example.com], rules: [{backendRefs: [{name: web, port: 80}]}]}"))
	check := func(want ...ingress.Secret) {
		t.Helper()
		view := store.View()
		for _, name := range []string{"a.example.com", "**.example.com"} {
			host, ok := Get(view, ingress.Key(name, 443))
			if !ok || !slices.Equal(host.TLS.Certificates, want) {
				t.Errorf("%s is served as %+v, want the certificates %v", name, host, want)
			}
		}
		if got := len(RouterSecrets(view, "a")); got != len(want) {
			t.Errorf("the node gets %d Secrets, want %d", got, len(want))
		}
	}
	own := ingress.Secret{Namespace: "infra", Name: "own"}
	check(own)
	statetest.Put(t, store, manifest(t, "ReferenceGrant", "away", "g",
		`{from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: infra}], to: [{kind: Secret}]}`))
	check(own, ingress.Secret{Namespace: "away", Name: "s"})
	var names []string
	for _, name := range DNSNames(store.View(), time.Now()) {
		names = append(names, name.Name)
	}
	if diff := cmp.Diff([]string{"a.example.com"}, names); diff != "" {
		t.Errorf("names (-want +got):\n%s", diff)
	}
}

// An Ingress and a route may share a host.
func TestIngressAndRouteShareHost(t *testing.T) {
	view := statetest.New(t, cluster(), ingressTo("shop.example.com", "/api", "api"),
		manifest(t, "Gateway", "infra", "gw", httpGateway),
		manifest(t, "HTTPRoute", "infra", "web",
			"{parentRefs: [{name: gw}], hostnames: [shop.example.com], rules: [{backendRefs: [{name: web, port: 1}]}]}",
		),
	).View()
	host, _ := Get(view, "shop.example.com:80")
	var services []string
	for _, rule := range host.Rules {
		services = append(services, rule.Backends[0].Service)
	}
	if want := []string{"api", "web"}; !slices.Equal(services, want) || host.FallbackLimit != ingress.AnyHost {
		t.Errorf("it leads to %v within %q, want %v", services, host.FallbackLimit, want)
	}
}

func TestGatewayKeysIncludeRouteHosts(t *testing.T) {
	view := statetest.New(t, cluster(),
		manifest(t, "Gateway", "infra", "gw", httpGateway),
		manifest(t, "HTTPRoute", "infra", "web", "{parentRefs: [{name: gw}], hostnames: [b.org, a.org]}"),
		manifest(t, "GRPCRoute", "away", "calls", "{parentRefs: [{name: gw, namespace: infra}], hostnames: [c.org]}"),
	).View()
	want := []string{"*:80", "a.org:80", "b.org:80", "c.org:80"}
	if diff := cmp.Diff(want, slices.Collect(GatewayKeys(view))); diff != "" {
		t.Error(diff)
	}
	if got := len(slices.Collect(RoutesOf(view, state.Key{Namespace: "infra", Name: "gw"}))); got != 2 {
		t.Errorf("%d routes name the Gateway, want 2", got)
	}
}
