package gateway

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// objects returns a cluster with one node, and the objects of these manifests of the Gateway API. Each is
// "Kind namespace/name spec".
func objects(t *testing.T, manifests ...string) []object.Object {
	t.Helper()
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	cluster.Status.Level = object.Level
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Spec.PodCIDR = "10.244.0.0/24" // it has joined
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2.1"}}
	service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "infra", Name: "web"}}
	service.Spec.Ports = []corev1.ServicePort{{Port: 80}}
	all := []object.Object{cluster, node, service}
	for _, text := range manifests {
		kind, rest, _ := strings.Cut(text, " ")
		key, spec, _ := strings.Cut(rest, " ")
		namespace, name, _ := strings.Cut(key, "/")
		const format = "apiVersion: gateway.networking.k8s.io/v1\nkind: %s\n" +
			"metadata: {namespace: %s, name: %s, generation: 3}\nspec: %s\n"
		all = append(all, plantest.Desired(t, "a.yaml", fmt.Sprintf(format, kind, namespace, name, spec)).Object)
	}
	return all
}

func settle(t *testing.T, store *state.Store) {
	t.Helper()
	if err := engine.RunUntilIdle(t.Context(), store, Controllers(), time.Now()); err != nil {
		t.Fatal(err)
	}
}

// conditionSummary returns conditions as "Type Status Reason".
func conditionSummary(conditions []metav1.Condition) string {
	var all []string
	for _, c := range conditions {
		all = append(all, fmt.Sprint(c.Type, " ", c.Status, " ", c.Reason))
	}
	return strings.Join(all, ", ")
}

func gatewayOf(t *testing.T, store *state.Store, name string) *gatewayv1.Gateway {
	t.Helper()
	gw, ok := state.Get[*gatewayv1.Gateway](store.View(), state.Key{Namespace: "infra", Name: name})
	if !ok {
		t.Fatalf("there is no Gateway %s", name)
	}
	return gw
}

// The cases have the names of the Gateway API's conformance tests.
func TestGatewayRouteParentStatus(t *testing.T) {
	const accepted = "Accepted True Accepted, "
	const resolved = "ResolvedRefs True ResolvedRefs"
	const gw = `Gateway infra/gw {gatewayClassName: mainstay, listeners: [
		{name: http, port: 80, protocol: HTTP, hostname: "*.example.com"}, {name: alt, port: 8080, protocol: HTTP}]}`
	const grant = `ReferenceGrant away/g {to: [{group: "", kind: Service, name: %s}],
		from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: infra}]}`
	const toAway = "{parentRefs: [{name: gw}], rules: [{backendRefs: [{name: web, namespace: away, port: 80}]}]}"
	for name, tc := range map[string]struct{ route, grant, want string }{
		"HTTPRouteSimpleSameNamespace": {route: "{parentRefs: [{name: gw}]}", want: accepted + resolved},
		"HTTPRouteInvalidParentRefNotMatchingSectionName": {
			route: "{parentRefs: [{name: gw, sectionName: none}]}",
			want:  "Accepted False NoMatchingParent, " + resolved,
		},
		"HTTPRouteInvalidParentRefSectionNameNotMatchingPort": {
			route: "{parentRefs: [{name: gw, sectionName: http, port: 8080}]}",
			want:  "Accepted False NoMatchingParent, " + resolved,
		},
		"HTTPRouteHostnameIntersection": {
			route: "{parentRefs: [{name: gw, sectionName: http}], hostnames: [example.com, example.org]}",
			want:  "Accepted False NoMatchingListenerHostname, " + resolved,
		},
		"HTTPRouteInvalidNonExistentBackendRef": {
			route: "{parentRefs: [{name: gw}], rules: [{backendRefs: [{name: none, port: 80}]}]}",
			want:  accepted + "ResolvedRefs False BackendNotFound",
		},
		"HTTPRouteInvalidCrossNamespaceBackendRef": {
			route: toAway,
			want:  accepted + "ResolvedRefs False RefNotPermitted",
		},
		"HTTPRouteInvalidReferenceGrant": {
			route: toAway,
			grant: fmt.Sprintf(grant, "other"),
			want:  accepted + "ResolvedRefs False RefNotPermitted",
		},
		"a ReferenceGrant for another namespace": {
			route: toAway,
			grant: strings.Replace(fmt.Sprintf(grant, "web"), "namespace: infra", "namespace: other", 1),
			want:  accepted + "ResolvedRefs False RefNotPermitted",
		},
		"HTTPRouteReferenceGrant": {
			route: toAway,
			grant: fmt.Sprintf(grant, "web"),
			want:  accepted + "ResolvedRefs False BackendNotFound", // that Service does not exist
		},
	} {
		t.Run(name, func(t *testing.T) {
			manifests := []string{gw, "HTTPRoute infra/r " + tc.route}
			if tc.grant != "" {
				manifests = append(manifests, tc.grant)
			}
			store := statetest.New(t, objects(t, manifests...)...)
			settle(t, store)
			route, _ := state.Get[*gatewayv1.HTTPRoute](store.View(), state.Key{Namespace: "infra", Name: "r"})
			parent := route.Status.Parents[0]
			got := conditionSummary(parent.Conditions)
			if got != tc.want || parent.ControllerName != traffic.IngressRouter {
				t.Errorf("%s by %s, want %s", got, parent.ControllerName, tc.want)
			}
		})
	}
}

// HTTPRouteInvalidCrossNamespaceParentRef and HTTPRouteCrossNamespace.
func TestGatewayListenersFilterRoutes(t *testing.T) {
	store := statetest.New(t, objects(t,
		`Gateway infra/same {gatewayClassName: mainstay, listeners: [{name: a, port: 80, protocol: HTTP}]}`,
		`Gateway infra/every {gatewayClassName: mainstay, listeners: [
			{name: a, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}},
			{name: b, port: 81, protocol: HTTP, allowedRoutes: {kinds: [{kind: GRPCRoute}], namespaces: {from: All}}},
			{name: c, port: 82, protocol: HTTP, allowedRoutes: {namespaces: {from: Selector, selector: {
				matchLabels: {kubernetes.io/metadata.name: away}}}}}]}`,
		"HTTPRoute away/r {parentRefs: [{name: same, namespace: infra}, {name: every, namespace: infra}]}",
		"HTTPRoute infra/r {parentRefs: [{name: same}, {name: every}]}",
		"GRPCRoute infra/calls {parentRefs: [{name: every}, {name: every, sectionName: a}]}",
	)...)
	settle(t, store)
	route, _ := state.Get[*gatewayv1.HTTPRoute](store.View(), state.Key{Namespace: "away", Name: "r"})
	got := conditionSummary(route.Status.Parents[0].Conditions)
	if !strings.HasPrefix(got, "Accepted False NotAllowedByListeners") {
		t.Errorf("a route of another namespace has the conditions %s", got)
	}
	attached := map[string]int32{}
	for _, name := range []string{"same", "every"} {
		for _, l := range gatewayOf(t, store, name).Status.Listeners {
			attached[name+"/"+string(l.Name)] = l.AttachedRoutes
		}
	}
	if diff := cmp.Diff(map[string]int32{"same/a": 1, "every/a": 3, "every/b": 1, "every/c": 1}, attached); diff != "" {
		t.Errorf("attached routes (-want +got):\n%s", diff)
	}
}

// GatewayInvalidTLSConfiguration, GatewaySecretMissingReferenceGrant and GatewayObservedGenerationBump.
func TestGatewayStatusHasAddressesAndConditions(t *testing.T) {
	store := statetest.New(t, objects(t, `Gateway infra/gw {gatewayClassName: mainstay, listeners: [
		{name: plain, port: 80, protocol: HTTP},
		{name: missing, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: none}]}},
		{name: away, port: 444, protocol: HTTPS, tls: {certificateRefs: [{name: s, namespace: away}]}}]}`)...)
	settle(t, store)
	gw := gatewayOf(t, store, "gw")
	got := map[string]string{"": conditionSummary(gw.Status.Conditions)}
	for _, l := range gw.Status.Listeners {
		got[string(l.Name)] = conditionSummary(l.Conditions)
	}
	want := map[string]string{
		"":        "Accepted True Accepted, Programmed True Programmed",
		"plain":   "Accepted True Accepted, ResolvedRefs True ResolvedRefs, Programmed True Programmed",
		"missing": "Accepted True Accepted, ResolvedRefs False InvalidCertificateRef, Programmed False Invalid",
		"away":    "Accepted True Accepted, ResolvedRefs False RefNotPermitted, Programmed False Invalid",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("conditions (-want +got):\n%s", diff)
	}
	if len(gw.Status.Addresses) != 1 || gw.Status.Addresses[0].Value != "192.0.2.1" {
		t.Errorf("the addresses are %v", gw.Status.Addresses)
	}
	if seen := gw.Status.Conditions[0].ObservedGeneration; seen != gw.Generation {
		t.Errorf("the conditions are about generation %d of %d", seen, gw.Generation)
	}
}

func TestGatewayClassIsBuiltIn(t *testing.T) {
	store := statetest.New(t, objects(t, "GatewayClass /other {controllerName: example.com/other}")...)
	settle(t, store)
	for _, name := range []string{traffic.DefaultIngressClass, "other"} {
		class, _ := state.Get[*gatewayv1.GatewayClass](store.View(), state.Key{Name: name})
		if class == nil || conditionSummary(class.Status.Conditions) != "Accepted True Accepted" ||
			len(class.Status.SupportedFeatures) == 0 {
			t.Errorf("the class %s is %+v", name, class)
		}
	}
	before := store.View().Version
	settle(t, store)
	if after := store.View().Version; after != before {
		t.Errorf("another run wrote versions %d to %d, though nothing had changed", before, after)
	}
}
