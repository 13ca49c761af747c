package router

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// newUIRouter returns a router for manifests in a cluster whose web UI is at ops.w.test, and its webhook at
// hooks.w.test.
func newUIRouter(t *testing.T, manifests ...string) *manifestRouter {
	server := &object.Server{ObjectMeta: metav1.ObjectMeta{Name: "s1"}}
	server.Spec.UIURL, server.Spec.WebhookURL = "https://ops.w.test/ui/", "https://hooks.w.test/hooks/forge"
	d := newManifestRouterWith(t, []object.Object{server}, manifests...)
	for _, host := range d.update.Hosts { // the Services of this fixture are all alike
		for _, rule := range host.Rules {
			for i := range rule.Backends {
				rule.Backends[i].Namespace, rule.Backends[i].Port = "default", 80
				rule.Backends[i].Protocol = ""
			}
		}
	}
	d.load()
	return d
}

func TestUIHostForwardsOnlyUI(t *testing.T) {
	d := newUIRouter(t)
	d.want(t, fromOutside, map[string]string{
		"443 ops.w.test /ui/data/home?a=b":      "mainstay-ui /ui/data/home?a=b",
		"443 ops.w.test /":                      "https://ops.w.test/ui/",
		"80 ops.w.test /ui/":                    "https://ops.w.test/ui/",
		"443 ops.w.test /api/v1/pods":           "404",
		"443 ops.w.test /mainstay/v1/join":      "404",
		"443 ops.w.test /uix":                   "404",
		"443 ops.w.test /ui/../api":             "404",
		"443 ops.w.test /ui/%2e%2e/api":         "404",
		"443 ops.w.test /api/%2e%2e/ui/":        "400",
		"443 ops.w.test /api/v1%2f..%2f..%2fui": "400",
	})
	got := d.send(fromOutside, "GET 443 ops.w.test /ui/", "Authorization: Bearer token", "Cookie: a=b").Header()
	if got.Get("Got-Authorization") != "" || got.Get("Got-Cookie") != "a=b" {
		t.Errorf("the servers get %v, want the cookie but no token", got)
	}
}

func TestP14WebhookHostForwardsOnlyTheWebhook(t *testing.T) {
	d := newUIRouter(t, ingressOf("wildcard", "*.w.test", "/", "tls"))
	for request, want := range map[string]int{
		"POST 443 hooks.w.test /hooks/forge":           http.StatusOK,
		"GET 443 hooks.w.test /hooks/forge":            http.StatusNotFound,
		"POST 443 hooks.w.test /hooks/forge/../../api": http.StatusNotFound,
		"POST 443 hooks.w.test /mainstay/v1/join":      http.StatusNotFound,
		"GET 443 hooks.w.test /ui/":                    http.StatusNotFound,
		"POST 443 ops.w.test /hooks/forge":             http.StatusNotFound,
	} {
		if got := d.send(fromOutside, request).Code; got != want {
			t.Errorf("%s: got %d, want %d", request, got, want)
		}
	}
}

func TestUIHostTakesNoRulesFromGit(t *testing.T) {
	const gateway = "apiVersion: gateway.networking.k8s.io/v1\nkind: Gateway\n" +
		"metadata: {name: gw, namespace: default}\nspec: {gatewayClassName: mainstay, listeners: " +
		"[{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls}]}}]}\n"
	const route = "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\n" +
		"metadata: {name: r, namespace: default}\nspec: {parentRefs: [{name: gw}], hostnames: [ops.w.test], " +
		"rules: [{matches: [{path: {value: /ui/session}}]}]}\n"
	d := newUIRouter(t, gateway, route,
		ingressOf("same", "ops.w.test", "/ui/callback", "tls"), ingressOf("wildcard", "*.w.test", "/", "tls"))
	d.want(t, fromOutside, map[string]string{
		"443 ops.w.test /ui/callback":  "mainstay-ui /ui/callback",
		"443 OPS.w.test. /ui/callback": "mainstay-ui /ui/callback",
		"443 ops.w.test /ui/session":   "mainstay-ui /ui/session",
		"443 ops.w.test /other":        "404",
		"80 ops.w.test /ui/callback":   "https://ops.w.test/ui/callback",
		"443 shop.w.test /other":       "wildcard /other",
	})
}

// Long polls and logs stay open, and each line must arrive while they do.
func TestUIHostStreamsWithoutTimeLimit(t *testing.T) {
	backend := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "first line")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	backend.EnableHTTP2 = true
	backend.StartTLS()
	t.Cleanup(backend.Close)
	server := &object.Server{ObjectMeta: metav1.ObjectMeta{Name: "s1"}}
	server.Spec.UIURL = "https://ops.w.test/ui/"
	host, _ := hosts.Get(statetest.New(t, server).View(), "ops.w.test:443")
	for _, rule := range host.Rules {
		if rule.Timeouts != (ingress.Timeouts{}) {
			t.Errorf("the rule for %s has the timeouts %+v", rule.Match.Path.Value, rule.Timeouts)
		}
	}
	s := newTestRouter(t)
	service := serviceAt(object.UIService, backend.Listener.Addr().(*net.TCPAddr).AddrPort())
	service.Namespace, service.Ports[0].Number = object.UINamespace, 443
	s.Apply(&Update{Hosts: []ingress.Host{s.host("127.0.0.1", host.Rules...)}, Services: []Service{service}})

	client := &http.Client{Timeout: testTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	for deadline := time.Now().Add(testTimeout); ; {
		resp, err := client.Get("http://" + s.address + "/ui/data/logs")
		if err != nil {
			t.Fatal(err)
		}
		line, _ := bufio.NewReader(resp.Body).ReadString('\n')
		resp.Body.Close()
		if line == "first line\n" {
			return
		}
		if resp.StatusCode != http.StatusGatewayTimeout || time.Now().After(deadline) { // a slow handshake may time out
			t.Fatalf("got %s %q", resp.Status, line)
		}
	}
}
