package check_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// ingressFor returns a manifest of an Ingress with this class and TLS Secret, and of its Service.
func ingressFor(name, class, secret string) string {
	const text = `apiVersion: v1
kind: Service
metadata: {name: %[1]s}
spec: {ports: [{port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: %[1]s}
spec:
  ingressClassName: %[2]s
  tls: [{hosts: [%[1]s.example.com], secretName: %[3]s}]
  rules: [{host: %[1]s.example.com}]
  defaultBackend: {service: {name: %[1]s, port: {number: 80}}}
`
	return fmt.Sprintf(text, name, class, secret)
}

func TestIngressNotesOnClassAndCertificates(t *testing.T) {
	const class = "apiVersion: networking.k8s.io/v1\nkind: IngressClass\nmetadata: {name: traefik}\n" +
		"spec: {controller: traefik.io/ingress-controller}\n"
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: broken}\ntype: kubernetes.io/tls\n" +
		"stringData: {tls.crt: hunter2, tls.key: hunter2}\n"
	set, problems := loadtest.Load(t, map[string]string{
		"a.yaml":      ingressFor("a", "nginx", "missing"),
		"b.yaml":      ingressFor("b", "nginx", "broken"),
		"c.yaml":      ingressFor("c", "traefik", "missing"),
		"d.yaml":      ingressFor("d", "mainstay", `""`),
		"e.yaml":      strings.Replace(ingressFor("e", "mainstay", `""`), "e.example.com]", "other.example.com]", 1),
		"class.yaml":  class,
		"secret.yaml": secret,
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
		"a.yaml:11:34: Ingress default/a: spec.tls[0].secretName: Secret default/missing is not declared",
		"b.yaml:11:34: Ingress default/b: spec.tls[0].secretName: browsers will warn about the certificate in Secret " +
			"default/broken (secret.yaml:1): ",
		"e.yaml:11:18: Ingress default/e: spec.tls[0].hosts[0]: no rule in this Ingress matches host other.example.com",
		"a.yaml:10:3: Ingress default/a: spec.ingressClassName: no IngressClass nginx is declared, " +
			"so Mainstay's own routers serve this Ingress (and 1 more)",
		"c.yaml:10:3: Ingress default/c: spec.ingressClassName: this Ingress is left to traefik.io/ingress-controller",
		"secret.yaml:5:23: Secret default/broken: has a plain-text value",
	}
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Errorf("no note begins with\n%s\nthey are\n%s", text, got)
		}
	}
	if len(notes) != len(want) || strings.Contains(got, "hunter2") {
		t.Errorf("the notes are\n%s", got)
	}
}

func TestIngressCertificateFromCAGetsNoNote(t *testing.T) {
	const authority = "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: home}\n" +
		"spec: {certificates: {authority: \"https://authority.example.com/directory\", acceptTerms: true}}\n"
	set, problems := loadtest.Load(t, map[string]string{
		"mainstay.yaml": authority,
		"a.yaml":        ingressFor("a", "mainstay", "missing"),
		"b.yaml":        strings.ReplaceAll(ingressFor("b", "mainstay", "any"), "b.example.com", `"*.example.com"`),
	})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	const want = "b.yaml:11:36: Ingress default/b: spec.tls[0].secretName: Secret default/any is not declared, " +
		"and wildcard certificates require DNS-01"
	if len(set.Notes) != 1 || !strings.HasPrefix(set.Notes[0].String(), want) {
		t.Errorf("the notes are %v, want one about the wildcard", set.Notes)
	}
}

func TestIngressBackendNeedsTCPPort(t *testing.T) {
	for ports, want := range map[string]string{
		"{name: a, port: 8080, targetPort: 80}, {name: b, port: 80}": "",
		"{port: 8080, targetPort: 80}":                               "use Service port 8080",
		"{port: 80, protocol: UDP}":                                  "it has 80/UDP",
	} {
		text := strings.Replace(ingressFor("a", "mainstay", `""`), "{port: 80}", ports, 1)
		_, problems := loadtest.Load(t, map[string]string{"a.yaml": text})
		if got := strings.Join(problems, "; "); want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", ports, got, want)
		}
	}
}

func TestIngressesThatKubernetesAcceptsGetNotes(t *testing.T) {
	withPath := func(name, path string) string {
		rule := "{host: x.example.com, http: {paths: [{path: '" + path + "', pathType: Prefix, " +
			"backend: {service: {name: " + name + ", port: {number: 80}}}}]}}"
		return strings.Replace(ingressFor(name, "mainstay", `""`), "rules: [", "rules: ["+rule+", ", 1)
	}
	const route = "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {name: r}\n" +
		"spec: {rules: [{matches: [{path: {value: /api/*}}]}]}\n"
	for want, text := range map[string]string{
		"no IngressClass cilium is declared, so Mainstay's own routers serve": ingressFor("a", "cilium", `""`),
		"is not served: the class name nginx-internal":                        ingressFor("a", "nginx-internal", `""`),
		"spec.rules[0].http.paths[0].path: looks like a pattern":              withPath("a", "/api/.*"),
		"spec.rules[0].matches[0].path.value: looks like a pattern":           route,
		"": withPath("a", "/a%20b") + "---\n" + withPath("b", "/a b"),
	} {
		if want == "" { // two Ingresses must not both have a default backend for the host
			text = strings.ReplaceAll(text, "  defaultBackend", "  # defaultBackend")
		}
		set, problems := loadtest.Load(t, map[string]string{"a.yaml": text})
		if len(problems) > 0 {
			t.Errorf("%s: %v", text, problems)
		} else if !strings.Contains(fmt.Sprint(set.Notes), want) {
			t.Errorf("the notes are %v, want %q", set.Notes, want)
		}
	}
}
