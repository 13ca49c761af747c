package addon_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func traefikObject(kind, name, spec string) string {
	return fmt.Sprintf("apiVersion: traefik.containo.us/v1alpha1\nkind: %s\nmetadata: {name: %s}\nspec: %s\n---\n",
		kind, name, spec)
}

// guardedRoute returns a Service, and an IngressRoute to it with a middleware.
func guardedRoute(middleware string) string {
	return traefikObject("IngressRoute", "web", "{routes: [{kind: Rule, match: 'Host(`a.test`)', "+
		"middlewares: [{name: "+middleware+"}], services: [{name: web, port: 80}]}]}") +
		"apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec: {ports: [{port: 80}]}\n---\n"
}

func TestGuardThatCannotWorkRejectsCommit(t *testing.T) {
	with := func(spec string) string { return traefikObject("Middleware", "m", spec) + guardedRoute("m") }
	const authURL = "nginx.ingress.kubernetes.io/auth-url: 'http://web', "
	annotated := func(annotation string) string {
		return "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {name: i, annotations: {" + annotation +
			"}}\nspec: {defaultBackend: {service: {name: web, port: {number: 80}}}}\n---\n" + with("{compress: {}}")
	}
	for _, tc := range []struct{ manifests, want string }{
		{with("{forwardAuth: {address: 'http://web.default.svc.cluster.local/verify'}}"), ""},
		{annotated("traefik.ingress.kubernetes.io/router.middlewares: default-m@kubernetescrd"), ""},
		{with("{headers: {addVaryHeader: true, hostsProxyHeaders: [X-Forwarded-Host]}}"), ""},
		{with("{plugin: {crowdsec: {}}}"), "spec.plugin: routers cannot run Traefik's plugins"},
		{with("{forwardAuht: {address: 'http://web'}}"), `did you mean "forwardAuth"`},
		{with("{}"), "must have exactly one type"},
		{with("{ipAllowList: {sourceRange: [lan]}}"), "sourceRange[0]: must be an IP address"},
		{with("{basicAuth: {secret: users}}"), "Secret default/users is not declared"},
		{with("{forwardAuth: {address: 'http://web:9091'}}"), "spec.forwardAuth.address: Service default/web"},
		{with("{chain: {middlewares: [{name: m}]}}"), "a chain contains itself"},
		{guardedRoute("absent"), "Middleware default/absent is not declared"},
		{guardedRoute("auth@file"), "refers to Traefik's own configuration"},
		{traefikObject("TLSOption", "default", "{clientAuth: {secretNames: [ca]}}"), "the site would be open"},
		{annotated("traefik.ingress.kubernetes.io/router.middlewares: a-b@kubernetescrd"), "is not declared"},
		{annotated("traefik.ingress.kubernetes.io/router.entrypoints: lan"), "only the entry points web"},
		{annotated("nginx.ingress.kubernetes.io/auth-url: 'https://$host/auth'"), "no variable before its path"},
		{annotated("traefik.ingress.kubernetes.io/router.middlewares: m"), "NAMESPACE-NAME@kubernetescrd"},
		{annotated("traefik.ingress.kubernetes.io/router.tls.options: a-mtls@kubernetescrd"), "client certificates"},
		{annotated(authURL + "nginx.ingress.kubernetes.io/auth-snippet: 'deny all;'"), "only proxy_set_header"},
		{annotated(authURL + "nginx.ingress.kubernetes.io/auth-signin: 'https://a.test/$arg_a'"), "has a variable"},
		{annotated("nginx.ingress.kubernetes.io/auth-signin: 'https://a.test'"), "does not protect the site"},
	} {
		_, problems := loadtest.Load(t, map[string]string{"a.yaml": tc.manifests})
		got := strings.Join(problems, "\n")
		if len(problems) != min(1, len(tc.want)) || !strings.Contains(got, tc.want) {
			t.Errorf("got %q, want %q for\n%s", got, tc.want, tc.manifests)
		}
	}
}

const ownTraefik = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: edge}\n" +
	"spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, " +
	"spec: {containers: [{name: a, image: 'traefik:v2.11'}]}}}\n"

func traefikDefinitions() (definitions string) {
	for _, kind := range []string{"IngressRoute", "Middleware", "TLSOption"} {
		definitions += fmt.Sprintf("apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n"+
			"metadata: {name: %[2]ss.traefik.containo.us}\nspec: {group: traefik.containo.us, scope: Namespaced, "+
			"names: {kind: %[1]s, plural: %[2]ss}, versions: [{name: v1alpha1, served: true, storage: true, "+
			"schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}\n---\n",
			kind, strings.ToLower(kind))
	}
	return definitions
}

func TestRepositoryWithTraefiksDefinitionsIsStillAccepted(t *testing.T) {
	definitions := traefikDefinitions()
	usable := traefikObject("Middleware", "m", "{compress: {}}")
	unusable := func(service string) string {
		return traefikObject("IngressRoute", "admin", "{routes: [{match: 'Host(`a.test`) && PathPrefix(`/admin`)', "+
			"middlewares: [{name: auth@file}], services: [{name: "+service+", port: 80}]}]}")
	}
	for _, tc := range []struct {
		manifests, note string
		served          bool
	}{
		{usable, "", true},
		{usable + unusable("other"), "", true},
		{usable + unusable("web"), "because of IngressRoute admin", false},
		{usable + ownTraefik, "because of Deployment default/edge", false},
		{usable + traefikObject("TLSOption", "default", "{clientAuth: {secretNames: [a]}}"), "the default", false},
		{traefikObject("Middleware", "m", "{plugin: {a: {}}}"), "routers reject the affected requests", true},
	} {
		set, problems := loadtest.Load(t, map[string]string{"a.yaml": definitions + guardedRoute("m") + tc.manifests})
		served := false
		for _, o := range set.Objects {
			_, builtIn := o.Object.(*traefikapi.IngressRoute)
			served = served || builtIn
		}
		notes := fmt.Sprint(set.Notes)
		if len(problems) > 0 || served != tc.served || !strings.Contains(notes, tc.note) {
			t.Errorf("served: %t, problems: %v, notes: %s, for\n%s", served, problems, notes, tc.manifests)
		}
	}
}

func TestIngressForPlainHTTPConflictsWithOthersOnThatPort(t *testing.T) {
	const prefix = "traefik.ingress.kubernetes.io/router."
	const web, guard = prefix + "entrypoints: web, ", prefix + "middlewares: default-m@kubernetescrd"
	ingress := func(name, annotations string) string {
		return "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {name: " + name + ", annotations: {" +
			annotations + "}}\nspec: {defaultBackend: {service: {name: web, port: {number: 80}}}}\n---\n"
	}
	others := traefikObject("Middleware", "m", "{ipAllowList: {sourceRange: [10.0.0.1]}}") + guardedRoute("m")
	for _, tc := range []struct {
		a, b      string
		conflicts int
	}{
		{web, guard, 1},
		{"", web + guard, 1},
		{web, web + guard, 1},
		{"", guard, 1},
		{web + guard, guard, 0},
		{web, prefix + "entrypoints: websecure, " + guard, 0},
	} {
		_, problems := loadtest.Load(t, map[string]string{"a.yaml": ingress("a", tc.a) + ingress("b", tc.b) + others})
		if len(problems) != tc.conflicts || strings.Count(fmt.Sprint(problems), "already routed") != tc.conflicts {
			t.Errorf("%+v: got %q", tc, problems)
		}
	}
}

func TestIngressRouteMayUseIssuedSecret(t *testing.T) {
	const issuer = "apiVersion: cert-manager.io/v1\nkind: Issuer\nmetadata: {name: acme}\nspec: {selfSigned: {}}\n---\n"
	route := strings.Replace(guardedRoute("m"), "{routes:", "{tls: {secretName: db}, routes:", 1) +
		traefikObject("Middleware", "m", "{compress: {}}")
	for certificate, wantNote := range map[string]bool{"": true, issuer + routeCertificate: false} {
		set, problems := loadtest.Load(t, map[string]string{"a.yaml": route + certificate})
		if notes := fmt.Sprint(set.Notes); len(problems) > 0 || strings.Contains(notes, "is not declared") != wantNote {
			t.Errorf("problems: %v, notes: %s, with %q", problems, notes, certificate)
		}
	}
}

const routeCertificate = `apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: db}
spec:
  secretName: db
  issuerRef: {name: acme}
  dnsNames: ['*.example.com']
`
