package check_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestGatewayNotes(t *testing.T) {
	const head = "apiVersion: gateway.networking.k8s.io/v1\n"
	const gw = "metadata: {name: %s}\nspec: {gatewayClassName: %s, listeners: [{name: a, port: 80, protocol: HTTP}]}\n"
	gatewayOf := func(name, class string) string {
		return head + "kind: Gateway\n" + strings.Replace(strings.Replace(gw, "%s", name, 1), "%s", class, 1)
	}
	route := func(name, spec string) string {
		return head + "kind: HTTPRoute\nmetadata: {name: " + name + "}\nspec: " + spec + "\n"
	}
	const service = "apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec: {ports: [{port: 80}]}\n"
	set, problems := loadtest.Load(t, map[string]string{
		"service.yaml": service,
		"a.yaml":       gatewayOf("a", "istio"),
		"b.yaml":       gatewayOf("b", "istio"),
		"c.yaml":       gatewayOf("c", "eg"),
		"d.yaml":       gatewayOf("d", "mainstay"),
		"eg.yaml":      head + "kind: GatewayClass\nmetadata: {name: eg}\nspec: {controllerName: example.com/eg}\n",
		"tls.yaml": head + "kind: Gateway\nmetadata: {name: tls}\nspec:\n  gatewayClassName: mainstay\n  listeners:\n" +
			"  - {name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}\n",
		"r1.yaml": route("r1", "{parentRefs: [{name: a}], rules: [{backendRefs: [{name: web, port: 80}]}]}"),
		"r2.yaml": route("r2", "{parentRefs: [{name: a}]}"),
		"r3.yaml": route("r3", "{rules: []}"),
	})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	var notes []string
	for _, n := range set.Notes {
		notes = append(notes, n.String())
	}
	got := strings.Join(notes, "\n")
	want := []string{
		"a.yaml:4:8: Gateway default/a: spec.gatewayClassName: no GatewayClass istio is declared, " +
			"so Mainstay's own routers serve this Gateway (and 1 more)",
		"eg.yaml:4:8: GatewayClass eg: spec.controllerName: Mainstay's own routers serve the Gateways of this class",
		"tls.yaml:7:68: Gateway default/tls: spec.listeners[0].tls.certificateRefs[0].name: " +
			"Secret default/missing is not declared",
		"r2.yaml:4:1: HTTPRoute default/r2: spec.rules: HTTPRoute default/r1 at r1.yaml:1 matches the same requests",
		"r3.yaml:4:1: HTTPRoute default/r3: spec: gets no requests",
	}
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Errorf("no note begins with\n%s\nthey are\n%s", text, got)
		}
	}
	if len(notes) != len(want) {
		t.Errorf("the notes are\n%s", got)
	}
}

func TestRouteThatLosesToIngressIsNoted(t *testing.T) {
	const rule = "{host: a.example.com, http: {paths: [{path: /, pathType: Prefix, " +
		"backend: {service: {name: a, port: {number: 80}}}}]}}"
	set, problems := loadtest.Load(t, map[string]string{
		"old.yaml": strings.Replace(ingressFor("a", "mainstay", `""`), "{host: a.example.com}", rule, 1),
		"new.yaml": `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge}
spec: {gatewayClassName: mainstay, listeners: [{name: a, port: 80, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: a}
spec: {parentRefs: [{name: edge}], hostnames: [a.example.com]}
`,
	})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	const want = "at old.yaml:6 matches the same requests for / on a.example.com:80: the Ingress takes precedence"
	if len(set.Notes) != 1 || !strings.HasSuffix(set.Notes[0].String(), want) {
		t.Errorf("the notes are %v", set.Notes)
	}
}
