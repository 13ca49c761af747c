package router

import (
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// manifestRouter is a Router that serves manifests on the ports that they declare, without opening these ports. Each
// Service responds with its name and the target of the request, and repeats the request's headers with the prefix
// "Got-".
type manifestRouter struct {
	*Router
	update *Update
}

// Addresses from which requests come.
const (
	fromOutside = "198.51.100.7:4000"
	fromProxy   = "192.0.2.1:4000"
)

func newManifestRouter(t *testing.T, manifests ...string) *manifestRouter {
	t.Helper()
	return newManifestRouterWith(t, nil, manifests...)
}

// newManifestRouterWith is like newManifestRouter, with objects that no manifest can declare.
func newManifestRouterWith(t *testing.T, objects []object.Object, manifests ...string) *manifestRouter {
	t.Helper()
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	cluster.Status.Level = object.Level
	objects = append([]object.Object{cluster}, objects...)
	for _, text := range manifests {
		objects = append(objects, plantest.Desired(t, "test.yaml", text).Object)
	}
	view := statetest.New(t, objects...).View()
	u := &Update{
		Full:     true,
		Settings: &Settings{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/32")}},
		Secrets: []Secret{{
			Secret: ingress.Secret{Namespace: "default", Name: "users"},
			Data:   map[string][]byte{"auth": []byte("ali:{SHA}" + shaOfSesame)},
		}},
	}
	for key := range hosts.Keys(view) {
		if host, ok := hosts.Get(view, key); ok {
			u.Hosts = append(u.Hosts, *host)
			u.Services = addEchoServices(t, u.Services, host)
		}
	}
	r := New(Config{AccessLog: io.Discard, Log: slog.New(slog.DiscardHandler)})
	d := &manifestRouter{Router: r, update: withLongConnectTimeout(u)}
	d.load()
	return d
}

func addEchoServices(t *testing.T, all []Service, host *ingress.Host) []Service {
	for _, rule := range host.Rules {
		for _, b := range rule.Backends {
			if slices.ContainsFunc(all, func(s Service) bool { return s.Name == b.Service }) {
				continue
			}
			all = append(all, serviceAt(b.Service, startBackend(t, func(w http.ResponseWriter, r *http.Request) {
				for name, values := range r.Header {
					w.Header()["Got-"+name] = values
				}
				w.Header().Set("Got-Host", r.Host)
				fmt.Fprint(w, b.Service, " ", r.RequestURI)
			})))
		}
	}
	return all
}

func (d *manifestRouter) load() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.setServices(d.update)
	d.invalidateSecrets(d.update)
	d.rebuild(d.config.merge(d.update))
}

// send handles a request such as "GET 443 host /path". Each header is a name and a value with ": " between them.
// Ports that end in 443 use TLS.
func (d *manifestRouter) send(from, request string, headers ...string) *httptest.ResponseRecorder {
	var method, host, target string
	var port int32
	if _, err := fmt.Sscan(request, &method, &port, &host, &target); err != nil {
		panic(err)
	}
	in := httptest.NewRequest(method, target, nil)
	in.Host, in.RemoteAddr = host, from
	if port%1000 == 443 {
		in.TLS = &tls.ConnectionState{ServerName: "other.w.test"}
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		in.Header.Add(name, value)
	}
	w := httptest.NewRecorder()
	d.handle(port, w, in)
	return w
}

// want checks the outcomes of GET requests such as "443 host /path": the body, the Location, or else the status.
func (d *manifestRouter) want(t *testing.T, from string, outcomes map[string]string, headers ...string) {
	t.Helper()
	for request, want := range outcomes {
		w := d.send(from, "GET "+request, headers...)
		got := fmt.Sprint(w.Code)
		if w.Code == http.StatusOK {
			got = w.Body.String()
		} else if location := w.Header().Get("Location"); location != "" {
			got = location
		}
		if got != want {
			t.Errorf("%s %q: got %q, want %q", request, headers, got, want)
		}
	}
}

const (
	needsPassword = "auth-type=basic auth-secret=users"
	withPassword  = "Authorization: Basic YWxpOm9wZW4gc2VzYW1l"
)

// ingressOf returns an Ingress that routes a path to the Service of its own name. Annotations are name=value with
// spaces between them, and the word "tls" adds a certificate.
func ingressOf(name, host, path, annotations string) string {
	var set []string
	certificates := "[]"
	for annotation := range strings.FieldsSeq(annotations) {
		if key, value, ok := strings.Cut(annotation, "="); ok {
			set = append(set, fmt.Sprintf("nginx.ingress.kubernetes.io/%s: %q", key, value))
		} else {
			certificates = "[{secretName: tls}]"
		}
	}
	const text = "apiVersion: networking.k8s.io/v1\nkind: Ingress\n" +
		"metadata: {name: %[1]s, namespace: default, annotations: {%[2]s}}\n" +
		"spec: {tls: %[3]s, rules: [{host: %[4]q, http: {paths: [{path: %[5]q, pathType: ImplementationSpecific, " +
		"backend: {service: {name: %[1]s, port: {number: 80}}}}]}}]}\n"
	return fmt.Sprintf(text, name, strings.Join(set, ", "), certificates, host, path)
}
