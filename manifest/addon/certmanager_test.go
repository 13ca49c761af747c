package addon_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

const (
	acmeIssuer = `apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: acme}
spec:
  acme:
    server: https://ca.example.com/directory
    privateKeySecretRef: {name: account}
    solvers:
    - http01: {ingress: {class: nginx}}
    - selector: {dnsZones: [example.com]}
      dns01: {cloudflare: {apiTokenSecretRef: {name: login, key: token}}}
`
	dbCertificate = `apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: db}
spec:
  secretName: db
  issuerRef: {name: acme}
  dnsNames: ['*.example.com']
`
	loginSecret = "{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {token: t}}\n"
	dbClient    = `apiVersion: v1
kind: Pod
metadata: {name: app}
spec: {containers: [{name: a, image: a, env: [{name: P, valueFrom: {secretKeyRef: {name: db, key: password}}}]}]}
`
	annotatedIngress = `apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: web
  annotations: {cert-manager.io/issuer: acme, cert-manager.io/private-key-size: "4096"}
spec: {tls: [{secretName: web-tls, hosts: [shop.example.com]}], rules: [{host: shop.example.com}]}
`
	issuerDefinition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: issuers.cert-manager.io}
spec:
  group: cert-manager.io
  scope: Namespaced
  names: {kind: Issuer, plural: issuers}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
`
)

func certificateTree(replaced map[string]string) map[string]string {
	files := map[string]string{"issuer.yaml": acmeIssuer, "login.yaml": loginSecret, "db.yaml": dbCertificate}
	files["pod.yaml"] = edit(dbClient, "key: password", "key: tls.key")
	for name, text := range replaced {
		files[name+".yaml"] = text
	}
	return files
}

func TestCertificateProblems(t *testing.T) {
	type files = map[string]string
	caIssuer := acmeIssuer[:strings.Index(acmeIssuer, "  acme:\n")] + "  ca: {secretName: db}\n"
	for want, replaced := range map[string]files{
		"db.yaml:6: … no usable Issuer default/acme":          {"issuer": ""},
		"issuer.yaml:11: … `mainstay secret create login":     {"login": ""},
		"issuer.yaml:11: … delegate _acme-challenge":          {"issuer": edit(acmeIssuer, "cloudflare", "cloudDNS")},
		"issuer.yaml:5: … needs this issuer":                  {"issuer": caIssuer},
		"db.yaml:7: … no dns01 solver for the wildcard":       {"db": edit(dbCertificate, ".com", ".org")},
		"db.yaml:8: … validates only host names":              {"db": dbCertificate + "  ipAddresses: [192.0.2.1]\n"},
		"db.yaml:8: … in an init container":                   {"db": dbCertificate + "  keystores: {jks: {}}\n"},
		"db.yaml:8: … less than duration":                     {"db": dbCertificate + "  renewBefore: 9000h\n"},
		"pod.yaml:4: … only the keys tls.crt, tls.key":        {"pod": dbClient},
		"z.yaml:5: … already belongs to":                      {"z": edit(dbCertificate, "{name: db}", "{name: b}")},
		"web.yaml:5: … invalid Certificate … privateKey.size": {"web": edit(annotatedIngress, "4096", "1024")},
	} {
		_, problems := loadtest.Load(t, certificateTree(replaced))
		ok := len(problems) == 1
		for part := range strings.SplitSeq(want, " … ") {
			ok = ok && strings.Contains(problems[0], part)
		}
		if !ok {
			t.Errorf("problems are %q, want one with %q", problems, want)
		}
	}
}

// certificatesOf returns the Certificates of a tree without problems, by name, and its notes.
func certificatesOf(t *testing.T, files map[string]string) (map[string]*certapi.ManagedCertificate, string) {
	t.Helper()
	set, problems := loadtest.Load(t, files)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	all := map[string]*certapi.ManagedCertificate{}
	for _, o := range set.Objects {
		if c, ok := o.Object.(*certapi.ManagedCertificate); ok {
			all[c.Name] = c
		}
	}
	return all, fmt.Sprint(set.Notes)
}

func TestAnnotatedIngressImpliesACertificate(t *testing.T) {
	all, notes := certificatesOf(t, certificateTree(map[string]string{"web": annotatedIngress}))
	c := all["web-tls"]
	if c == nil || c.Spec.PrivateKey.Size != 4096 || !slices.Equal(c.Hosts(), []string{"shop.example.com"}) {
		t.Errorf("the Certificate is %+v", c)
	}
	if strings.Contains(notes, "certificate") {
		t.Errorf("notes: %s", notes)
	}
	all, notes = certificatesOf(t, map[string]string{"web.yaml": annotatedIngress})
	if len(all) > 0 || !strings.Contains(notes, "declare an issuer") {
		t.Errorf("without an issuer: %v, notes %s", slices.Collect(maps.Keys(all)), notes)
	}
}

// Earlier versions stored these kinds as custom resources, so such a repository must still load.
func TestDefinedIssuerThatCannotWorkIsOnlyNoted(t *testing.T) {
	for want, replaced := range map[string]map[string]string{
		"only stored":              {"issuer": edit(acmeIssuer, "cloudflare", "cloudDNS")},
		"default/login is not dec": {"login": ""},
	} {
		maps.Copy(replaced, map[string]string{"crd": issuerDefinition, "web": annotatedIngress, "pod": ""})
		all, notes := certificatesOf(t, certificateTree(replaced))
		if all["web-tls"] != nil || !strings.Contains(notes, want) {
			t.Errorf("%d Certificates, and the notes %s; want %q", len(all), notes, want)
		}
	}
}

func TestAnnotatedGatewayImpliesACertificateForEachSecret(t *testing.T) {
	const gateway = `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: edge
  annotations: {cert-manager.io/issuer: acme, cert-manager.io/duration: 48h}
spec:
  gatewayClassName: mainstay
  listeners:
  - {name: a, port: 443, protocol: HTTPS, hostname: example.com, tls: {certificateRefs: [{name: shared}]}}
  - {name: b, port: 443, protocol: HTTPS, hostname: "*.example.com", tls: {certificateRefs: [{name: shared}]}}
  - {name: c, port: 443, protocol: HTTPS, hostname: example.org, tls: {certificateRefs: [{name: own}]}}
  - {name: d, port: 443, protocol: HTTPS, hostname: db.example.com, tls: {certificateRefs: [{name: db}]}}
  - {name: e, port: 80, protocol: HTTP, hostname: example.net}
`
	all, notes := certificatesOf(t, certificateTree(map[string]string{"web": gateway}))
	got := map[string]string{}
	for name, c := range all {
		got[name] = strings.Join(c.Spec.DNSNames, " ")
	}
	want := map[string]string{"shared": "*.example.com example.com", "own": "example.org", "db": "*.example.com"}
	if !maps.Equal(got, want) || all["own"].Spec.Duration.Hours() != 48 || strings.Contains(notes, "ertificate") {
		t.Errorf("the Certificates are for %q, and the notes are %s", got, notes)
	}
}

func edit(text string, pairs ...string) string { return strings.NewReplacer(pairs...).Replace(text) }
