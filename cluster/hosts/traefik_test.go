package hosts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func parseObject[T any](t *testing.T, text string) *T {
	t.Helper()
	obj := new(T)
	if err := yaml.UnmarshalStrict([]byte(text), obj); err != nil {
		t.Fatal(err)
	}
	return obj
}

// secureHostWith returns the Host a.test on the HTTPS port, in a cluster with these objects and a TLSStore.
func secureHostWith(t *testing.T, objects ...object.Object) (*ingress.Host, state.Reader) {
	t.Helper()
	store := parseObject[traefikapi.TLSStore](t, `{metadata: {namespace: edge, name: default},
 spec: {defaultCertificate: {secretName: any}, certificates: [{secretName: more}]}}`)
	view := statetest.New(t, append([]object.Object{cluster(), store}, objects...)...).View()
	host, ok := Get(view, ingress.Key("a.test", rules.HTTPSPort))
	if !ok {
		t.Fatal("a.test is not served with TLS")
	}
	return host, view
}

func ingressRoute(t *testing.T, spec, services string) *traefikapi.IngressRoute {
	return parseObject[traefikapi.IngressRoute](t, fmt.Sprintf(`{metadata: {namespace: shop, name: web},
 spec: {%s, routes: [{match: 'Host("a.test")', services: [%s]}]}}`, spec, services))
}

func TestCertificateComesFromSecretResolverOrStore(t *testing.T) {
	const stored, resolved = "edge/any edge/more", "shop/web-acme-tls"
	annotated := func(name, value string) object.Object {
		ing := ingressTo("a.test", "/", "web")
		ing.Namespace, ing.Name, ing.Spec.TLS = "shop", "web", nil
		ing.Annotations = map[string]string{"traefik.ingress.kubernetes.io/router." + name: value}
		return ing
	}
	for name, tc := range map[string]struct {
		route object.Object
		want  string
	}{
		"entry point":        {ingressRoute(t, "entryPoints: [websecure]", ""), stored},
		"empty tls":          {ingressRoute(t, "tls: {}", ""), stored},
		"resolver":           {ingressRoute(t, "tls: {certResolver: le}", ""), resolved},
		"Secret":             {ingressRoute(t, "tls: {certResolver: le, secretName: own}", ""), "shop/own"},
		"Ingress":            {annotated("tls", "true"), stored},
		"Ingress's resolver": {annotated("tls.certresolver", "le"), resolved},
	} {
		host, view := secureHostWith(t, tc.route)
		var got []string
		for _, secret := range host.TLS.Certificates {
			got = append(got, secret.Namespace+"/"+secret.Name)
			isSent := slices.Contains(TraefikSecrets(view), state.Key{Namespace: secret.Namespace, Name: secret.Name})
			if _, isRoute := tc.route.(*traefikapi.IngressRoute); isRoute && !isSent {
				t.Errorf("%s: routers do not get %v", name, secret)
			}
		}
		if text := strings.Join(got, " "); text != tc.want {
			t.Errorf("%s: the certificates are %s, want %s", name, text, tc.want)
		}
	}
}

func TestIngressRouteBackendsHaveWeightsAndProtocols(t *testing.T) {
	host, _ := secureHostWith(t, ingressRoute(t, "tls: {}", `{name: a, port: 80, weight: 3}, {name: b, port: 443},
 {name: c, port: grpc, weight: 0, scheme: h2c, passHostHeader: false}`))
	want := []ingress.Backend{
		{Namespace: "shop", Service: "a", Port: 80, Weight: 3},
		{Namespace: "shop", Service: "b", Port: 443, Weight: 1, Protocol: ingress.HTTPS},
		{Namespace: "shop", Service: "c", PortName: "grpc", Protocol: "h2c", EndpointHost: true},
	}
	if diff := cmp.Diff(want, host.Rules[0].Backends); diff != "" {
		t.Error(diff)
	}
}

func TestCopyOfARouteDoesNotTakeItsHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		original := ingressRoute(t, "tls: {}", "")
		copied := original.DeepCopy()
		copied.Namespace = "copy"
		store := statetest.Run(t, state.New(statetest.Schema(), time.Now), cluster(), original)
		time.Sleep(time.Minute)
		statetest.Put(t, store, copied)
		host, _ := Get(store.View(), ingress.Key("a.test", rules.HTTPSPort))
		if got := host.Rules[0].Origin.Namespace; got != original.Namespace {
			t.Errorf("the requests go to %s", got)
		}
	})
}
