package rules

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// parse returns the Ingress shop/web with a spec in YAML.
func parse(t *testing.T, spec string, annotations ...string) *networkingv1.Ingress {
	t.Helper()
	ing := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web"}}
	if err := yaml.UnmarshalStrict([]byte(spec), &ing.Spec); err != nil {
		t.Fatal(err)
	}
	ing.Annotations = map[string]string{}
	for _, annotation := range annotations {
		key, value, _ := strings.Cut(annotation, "=")
		ing.Annotations[nginxPrefix+key] = value
	}
	return ing
}

// path returns a rule for one path, as YAML.
func path(host, kind, path, service string) string {
	backend := fmt.Sprintf("{service: {name: %s, port: {number: 80}}}", service)
	return fmt.Sprintf("{host: %q, http: {paths: [{path: %q, pathType: %s, backend: %s}]}}", host, path, kind, backend)
}

// describeRules returns a Host's rules in order, each as "type path > service" or "> status location".
func describeRules(host *ingress.Host) (rules []string) {
	for _, r := range host.Rules {
		to := ""
		for _, b := range r.Backends {
			to = b.Service
		}
		if redirect := r.Filters.Redirect; redirect != nil {
			to = fmt.Sprint(redirect.Status, " ", redirect.Scheme)
			if redirect.Path != nil {
				to += redirect.Path.Value
			}
		}
		rules = append(rules, strings.TrimSpace(fmt.Sprintf("%s %s > %s", r.Match.Path.Type, r.Match.Path.Value, to)))
	}
	return rules
}

func TestRulePrecedenceMatchesKubernetes(t *testing.T) {
	first := parse(t, "rules: ["+strings.Join([]string{
		path("a.example.com", "Prefix", "/", "root"),
		path("a.example.com", "Prefix", "/foo/", "foo"),
		path("b.example.com", "Prefix", "/", "other-host"),
		path("a.example.com", "Exact", "/foo", "exact"),
		path("a.example.com", "ImplementationSpecific", "/images/*", "images"),
	}, ",")+"]")
	second := parse(t, `{defaultBackend: {service: {name: rest, port: {name: http}}}, rules: [`+
		path("a.example.com", "Prefix", "/foo/bar", "bar")+"]}")
	got := describeRules(Join(Parts("a.example.com", first, second)[0]))
	want := []string{
		"Exact /foo > exact",
		"Prefix /foo/bar > bar",
		"Prefix /images > images",
		"Prefix /foo > foo",
		"Prefix / > root",
		"> rest",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestDefaultBackendServesUnmatchedRequests(t *testing.T) {
	const backend = `defaultBackend: {service: {name: rest, port: {number: 80}}}`
	for spec, want := range map[string]string{
		backend:                          "*",
		backend + "\nrules: [{host: a}]": "a",
		backend + "\nrules: [" + path("", "Exact", "/x", "x") + "]": "*",
	} {
		ing := parse(t, spec)
		if got := Hosts(ing); !slices.Equal(got, []string{want}) {
			t.Fatalf("%s contributes to %v, want %s", spec, got, want)
		}
		rules := describeRules(&Parts(want, ing)[0])
		if rules[len(rules)-1] != "> rest" {
			t.Errorf("%s has the rules %q, want the default backend at the end", spec, rules)
		}
	}
}

func TestHostsWithACertificateAreServedOnBothPorts(t *testing.T) {
	rules := "\nrules: [" + strings.Join([]string{
		path("a.example.com", "Prefix", "/", "web"),
		path("*.example.com", "Prefix", "/", "any"),
		path("other.org", "Prefix", "/", "other"),
	}, ",") + "]"
	both := []string{"*.example.com", "a.example.com"}
	for name, tc := range map[string]struct {
		tls  string
		want []string
	}{
		"one name":     {`[{hosts: [a.example.com], secretName: s}]`, both},
		"a wildcard":   {`[{hosts: ["*.example.com"], secretName: s}]`, both},
		"all hosts":    {`[{secretName: s}]`, []string{"*.example.com", "a.example.com", "other.org"}},
		"another name": {`[{hosts: [b.org], secretName: s}]`, nil},
	} {
		ing := parse(t, "tls: "+tc.tls+rules)
		var secure []string
		for _, host := range Hosts(ing) {
			parts := Parts(host, ing)
			if len(parts) == 1 {
				continue
			}
			secure = append(secure, host)
			if certificates := parts[1].TLS.Certificates; len(certificates) != 1 || certificates[0].Name != "s" {
				t.Errorf("%s: %s has the certificates %v", name, host, certificates)
			}
		}
		if !slices.Equal(secure, tc.want) {
			t.Errorf("%s: the hosts with TLS are %v, want %v", name, secure, tc.want)
		}
	}
}

func TestCertificateCoversAllIngressesOfHost(t *testing.T) {
	web := parse(t, "ingressClassName: nginx\ntls: [{secretName: s}]\nrules: ["+path("a", "Prefix", "/", "web")+"]")
	api := parse(t, "rules: ["+path("a", "Prefix", "/api", "api")+"]")
	parts := Parts("a", web, api)
	if diff := cmp.Diff([]string{"Prefix /api > api", "Prefix / > web"}, describeRules(Join(parts[1]))); diff != "" {
		t.Errorf("HTTPS rules: %s", diff)
	}
	want := []string{"Prefix /api > api", "Prefix / > 308 https"}
	if diff := cmp.Diff(want, describeRules(Join(parts[0]))); diff != "" {
		t.Errorf("HTTP rules: %s", diff)
	}
}

func TestHTTPSRedirectIsDefaultOnlyForNginx(t *testing.T) {
	spec := func(class string) string {
		return class + "tls: [{secretName: s}]\nrules: [" + path("a", "Prefix", "/", "web") + "]"
	}
	for name, tc := range map[string]struct {
		ing  *networkingv1.Ingress
		want string
	}{
		"no class":          {parse(t, spec("")), "Prefix / > web"},
		"class nginx":       {parse(t, spec("ingressClassName: nginx\n")), "Prefix / > 308 https"},
		"nginx annotations": {parse(t, spec(""), "proxy-body-size=1m"), "Prefix / > 308 https"},
		"switched off":      {parse(t, spec("ingressClassName: nginx\n"), "ssl-redirect=false"), "Prefix / > web"},
		"switched on":       {parse(t, spec(""), "force-ssl-redirect=true"), "Prefix / > 308 https"},
	} {
		parts := Parts("a", tc.ing)
		if got := describeRules(&parts[0])[0]; got != tc.want {
			t.Errorf("%s: HTTP rules are %s, want %s", name, got, tc.want)
		}
		if got := describeRules(&parts[1])[0]; got != "Prefix / > web" {
			t.Errorf("%s: HTTPS rules are %s", name, got)
		}
	}
}

func TestAnnotationsMatchIngressNginx(t *testing.T) {
	for _, tc := range []struct {
		path        string
		annotations []string
		want        string // JSON of the first rule, without its origin and backends
	}{
		{"/", []string{"proxy-body-size=8m"},
			`{"match":{"path":{"type":"Prefix","value":"/"}},"limits":{"body":8388608}}`},
		{"/", []string{"proxy-body-size=0"}, `{"match":{"path":{"type":"Prefix","value":"/"}}}`},
		{"/", []string{"proxy-read-timeout=3600", "proxy-send-timeout=60"},
			`{"match":{"path":{"type":"Prefix","value":"/"}},"timeouts":{"read":3600000000000,"send":60000000000}}`},
		{"/", []string{"whitelist-source-range=10.1.2.3/8, 192.0.2.7"},
			`{"match":{"path":{"type":"Prefix","value":"/"}},"limits":{"sources":["10.0.0.0/8","192.0.2.7/32"]}}`},
		{"/", []string{"auth-type=basic", "auth-secret=users", "auth-realm=Shop"},
			`{"match":{"path":{"type":"Prefix","value":"/"}},"limits":{"basicAuth":{"realm":"Shop",` +
				`"users":{"namespace":"shop","name":"users"}}},"filters":{"request":{"remove":["Authorization"]}}}`},
		{"/", []string{"app-root=/app"}, `{"match":{"path":{"type":"Exact","value":"/"}},"filters":{"redirect":` +
			`{"status":302,"path":{"type":"All","value":"/app"}}}}`},
		{"/", []string{"app-root=/"}, `{"match":{"path":{"type":"Prefix","value":"/"}}}`},
		{"/api(/|$)(.*)", []string{"rewrite-target=/$2"}, `{"match":{"path":{"type":"Regex",` +
			`"value":"(?i)^/api(/|$)(.*)"}},"filters":{"rewrite":{"path":{"type":"Groups","value":"/${2}"}}}}`},
		{"/", []string{"rewrite-target=/"}, `{"match":{"path":{"type":"Prefix","value":"/"}}}`},
		{"/v[12]/", []string{"use-regex=true"}, `{"match":{"path":{"type":"Regex","value":"(?i)^/v[12]/"}}}`},
	} {
		ing := parse(t, "rules: ["+path("a", "Prefix", tc.path, "web")+"]", tc.annotations...)
		if problems := Problems(ing); len(problems) > 0 {
			t.Errorf("%v: %v", tc.annotations, problems)
		}
		rule := Parts("a", ing)[0].Rules[0]
		rule.Backends = nil
		text, err := json.Marshal(rule)
		if err != nil {
			t.Fatal(err)
		}
		const origin = `"origin":{"kind":"Ingress","namespace":"shop","name":"web"},`
		if diff := cmp.Diff(tc.want, strings.Replace(string(text), origin, "", 1)); diff != "" {
			t.Errorf("%v: %s", tc.annotations, diff)
		}
	}
}

func TestBackendProtocolAnnotation(t *testing.T) {
	for value, want := range map[string]string{
		"HTTP":  ingress.HTTP,
		"https": ingress.HTTPS,
		"GRPC":  ingress.H2C,
		"GRPCS": ingress.HTTPS,
	} {
		ing := parse(t, "rules: ["+path("a", "Prefix", "/", "web")+"]", "backend-protocol="+value)
		if got := Parts("a", ing)[0].Rules[0].Backends[0].Protocol; got != want {
			t.Errorf("%s means %q, want %q", value, got, want)
		}
	}
}

// P9: nothing is silently ignored.
func TestUnsupportedAnnotationsAreReported(t *testing.T) {
	for _, annotation := range []string{
		"configuration-snippet=return 200;",
		"enable-cors=yes",
		"cors-allow-origin=https://example.com/app",
		"cors-allow-headers=a b",
		"cors-max-age=-1",
		"limit-rps=1.5",
		"limit-whitelist=office",
		"ssl-redirect=perhaps",
		"app-root=app",
		"rewrite-target=$host/x",
		"rewrite-target=https://example.org/",
		"proxy-body-size=much",
		"proxy-body-size=99999999999g",
		"proxy-read-timeout=-1",
		"backend-protocol=FCGI",
		"whitelist-source-range=10.0.0.0/33",
		"auth-type=digest",
		"auth-type=basic",
		"auth-secret=users",
		"proxy-buffering=on",
		"force-ssl-redirect=true",
	} {
		ing := parse(t, "rules: ["+path("a", "Prefix", "/", "web")+"]", annotation)
		key, _, _ := strings.Cut(annotation, "=")
		problems := Problems(ing)
		if len(problems) != 1 || problems[0].Field != "metadata.annotations["+nginxPrefix+key+"]" {
			t.Errorf("%s: %v, want one problem that names it", annotation, problems)
		}
	}
	ing := parse(t, "rules: ["+path("a", "Prefix", "/(", "web")+"]", "use-regex=true")
	if problems := Problems(ing); len(problems) != 1 || problems[0].Field != "spec.rules[0].http.paths[0].path" {
		t.Errorf("%v, want one problem with the path", problems)
	}
	ing.Annotations = map[string]string{
		"traefik.ingress.kubernetes.io/router.pathmatcher": "Path",
		"cert-manager.io/issuer":                           "x", // has no effect on routes
	}
	if problems := Problems(ing); len(problems) != 1 || !strings.Contains(problems[0].Field, "traefik") {
		t.Errorf("%v, want one problem with the annotation of Traefik", problems)
	}
}

func TestAuthSecretMayIncludeNamespace(t *testing.T) {
	spec := "rules: [" + path("a", "Prefix", "/", "web") + "]"
	ing := parse(t, spec, "auth-type=basic", "auth-secret=shop/users")
	users := Parts("a", ing)[0].Rules[0].Limits.BasicAuth.Users
	if users.Name != "users" || !slices.Equal(Secrets(ing), []string{"users"}) || len(Problems(ing)) > 0 {
		t.Errorf("routers read %v and get %v; problems: %v", users, Secrets(ing), Problems(ing))
	}
	ing = parse(t, spec, "auth-type=basic", "auth-secret=other/users")
	if len(Problems(ing)) != 1 || len(Secrets(ing)) > 0 {
		t.Errorf("from another namespace, routers get %v; problems: %v", Secrets(ing), Problems(ing))
	}
}

func TestForceSSLRedirectRequiresTLSForAllHosts(t *testing.T) {
	const tls = "tls: [{hosts: [a], secretName: s}]\n"
	ing := parse(t, tls+"rules: ["+path("", "Prefix", "/", "web")+"]", "force-ssl-redirect=true")
	if got := describeRules(&Parts(ingress.AnyHost, ing)[0])[0]; got != "Prefix / > 308 https" {
		t.Errorf("a rule without a host: %s", got)
	}
	ing = parse(t, tls+"rules: [{host: a}, {host: b}]", "force-ssl-redirect=true")
	if problems := Problems(ing); len(problems) != 1 {
		t.Errorf("with a host that has no TLS, the problems are %v", problems)
	}
}

func TestAnnotationsOfOtherControllersAreRejected(t *testing.T) {
	for key, want := range map[string]int{
		"kubernetes.io/ingress.allow-http":       1,
		"networking.gke.io/managed-certificates": 1,
		"ingress.cilium.io/tls-passthrough":      1,
		"kubernetes.io/ingress.class":            0,
	} {
		ing := parse(t, "rules: [{host: a}]")
		ing.Annotations[key] = "false"
		if problems := Problems(ing); len(problems) != want {
			t.Errorf("%s: %v, want %d problems", key, problems, want)
		}
	}
}

func TestSecretsOmitsUnusedCertificates(t *testing.T) {
	ing := parse(t, "tls: [{hosts: [a], secretName: used}, {hosts: [b], secretName: unused}]\nrules: [{host: a}]")
	if got := Secrets(ing); !slices.Equal(got, []string{"used"}) {
		t.Errorf("Secrets = %v", got)
	}
}
