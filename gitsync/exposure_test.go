package gitsync_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/loadbalancer"
	"github.com/mainstay-cluster/mainstay/controllers/service"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	balancerManifest = `apiVersion: v1
kind: Service
metadata: {name: web, annotations: {%s}}
spec: {type: LoadBalancer, ports: [{name: a, port: 80}, {name: b, port: 81, nodePort: 30081}], %s}
`
	gkeInternal = "networking.gke.io/load-balancer-type: Internal"
)

// openPorts runs the controllers of Services, and says which ports the Service web has on the nodes.
func openPorts(t *testing.T, store *state.Store) string {
	t.Helper()
	controllers := []engine.Controller{service.Controller(), loadbalancer.Controller()}
	if err := engine.RunUntilIdle(t.Context(), store, controllers, time.Now()); err != nil {
		t.Fatal(err)
	}
	svc, _ := state.Get[*corev1.Service](store.View(), state.Key{Namespace: "default", Name: "web"})
	open := traffic.BalancerOf(svc).Ports
	if svc.Spec.Ports[0].NodePort != 0 {
		open = append(open, "automatic")
	}
	return strings.Join(append(open, fmt.Sprint(svc.Spec.Ports[1].NodePort)), " ")
}

const allPorts, declaredPort = "80/TCP 81/TCP automatic 30081", "30081"

func isNotPublic(note object.Problem) bool { return note.Code == object.CodeNotPublic }

func TestInternalLoadBalancerIsNotPublished(t *testing.T) {
	const aws = "service.beta.kubernetes.io/aws-load-balancer-"
	const azure = "service.beta.kubernetes.io/azure-load-balancer-internal: "
	r := newRepo(t)
	r.put("unrelated", "1")
	c := follow(t, storeForInputs(t), gitsync.Config{Repo: r.dir})
	for _, tc := range []struct{ annotations, spec, want string }{
		{gkeInternal, "", declaredPort},
		{aws + "scheme: internet-facing, " + aws + "type: nlb", "", allPorts},
		{aws + "scheme: internal", "", declaredPort},
		{azure + `"false"`, "", allPorts},
		{azure + `"true"`, "", declaredPort},
		{`load-balancer.hetzner.cloud/use-private-ip: "true"`, "", allPorts},
		{`load-balancer.hetzner.cloud/disable-public-network: "true"`, "", declaredPort},
		{"metallb.io/allow-shared-ip: a", "", allPorts},
		{"metallb.io/loadBalancerIPs: 192.0.2.51", "", declaredPort},
		{"", "loadBalancerClass: tailscale", declaredPort},
		{gkeInternal, "loadBalancerClass: mainstay.dev/nodes", allPorts},
		{gkeInternal, "loadBalancerSourceRanges: [10.0.0.0/8]", "80/TCP 81/TCP 30081"},
		{gkeInternal + ", " + traffic.PublicServiceAnnotation + `: "true"`, "", allPorts},
		{traffic.PublicServiceAnnotation + `: "false"`, "", declaredPort},
	} {
		r.write("web.yaml", fmt.Sprintf(balancerManifest, tc.annotations, tc.spec))
		commit := r.commit("next")
		notes := revision(c.awaitActive(commit), commit).Notes()
		got := openPorts(t, c.store)
		if got != tc.want || slices.ContainsFunc(notes, isNotPublic) == (got == allPorts) {
			t.Errorf("%+v: open: %s, notes: %v", tc, got, notes)
		}
	}
}

// withoutPublicAnnotations turns objects into those of a version that exposes everything.
func withoutPublicAnnotations(desired []plan.Desired) ([]plan.Desired, error) {
	for i := range desired {
		d := &desired[i]
		for _, key := range []string{gateway.PublicAnnotation, traffic.PublicServiceAnnotation} {
			delete(d.Object.GetAnnotations(), key)
			d.Declared = bytes.ReplaceAll(d.Declared, []byte(`,"`+key+`":"false"`), nil)
		}
	}
	return desired, nil
}

func TestP17InternalLoadBalancerIsPublishedUntilAccepted(t *testing.T) {
	r := newRepo(t)
	r.write("web.yaml", fmt.Sprintf(balancerManifest, gkeInternal, ""))
	store := activateWithOldVersion(t, r, withoutPublicAnnotations)
	openPorts(t, store)
	c := followAs(t, "new", store, r)
	r.put("unrelated", "1")
	commit := r.commit("unrelated")
	view := c.awaitActive(commit)
	expectDeferred(t, view, "Service default/web")
	notes := revision(view, commit).Notes()
	if got := openPorts(t, store); got != allPorts || slices.ContainsFunc(notes, isNotPublic) {
		t.Errorf("while it is deferred: open: %s, notes: %v", got, notes)
	}
	r.put("unrelated", "2")
	c.awaitActive(r.commit("accept\n\nAccept-Upgrade: all"))
	if got := openPorts(t, store); got != declaredPort {
		t.Errorf("once it is accepted: open: %s", got)
	}
}

func TestP9RoutesOfDeferredGatewayHaveNotes(t *testing.T) {
	const gw = `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: internal, annotations: {a: %s}}
spec: {gatewayClassName: mainstay, listeners: [{name: http, protocol: HTTP, port: 80}]}
`
	const route = `apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: %[1]s}
spec: {parentRefs: [{name: internal}], hostnames: [%[1]s.example.com]}
`
	r := newRepo(t)
	r.write("gateway.yaml", fmt.Sprintf(gw, "first"))
	r.write("admin.yaml", fmt.Sprintf(route, "admin"))
	c := followAs(t, "new", activateWithOldVersion(t, r, withoutPublicAnnotations), r)
	expectNotes := func(want ...string) {
		t.Helper()
		commit := r.commit("next")
		notes := revision(c.awaitActive(commit), commit).Notes()
		matches := func(note object.Problem, part string) bool { return strings.Contains(note.String(), part) }
		if !slices.EqualFunc(notes, want, matches) {
			t.Errorf("notes = %v, want %q", notes, want)
		}
	}
	r.write("new.yaml", fmt.Sprintf(route, "new"))
	expectNotes("new.yaml:1: HTTPRoute default/new: new.example.com will be public")
	r.write("gateway.yaml", fmt.Sprintf(gw, "second"))
	expectNotes(gateway.NotServed, "admin.example.com will no longer be served", "new.example.com will no longer be")
	r.put("unrelated", "1")
	expectNotes(gateway.NotServed)
}
