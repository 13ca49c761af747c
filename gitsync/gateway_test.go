package gitsync_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestInternalGatewayIsNotServed(t *testing.T) {
	const manifests = `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: %[1]s, annotations: {%[2]s}}
spec: {listeners: [{name: http, protocol: HTTP, port: 80}], gatewayClassName: %[3]s}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: admin}
spec: {parentRefs: [{name: %[1]s}], hostnames: [admin.example.com]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: tuned}
spec: {controllerName: example.com/gateway, parametersRef: {group: example.com, kind: Proxy, name: p}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: skipped}
spec: {controllerName: example.com/gateway, parametersRef: {group: example.com, kind: Proxy, name: p}}
`
	const parameters = "envoy, infrastructure: {parametersRef: {group: example.com, kind: Proxy, name: p}}"
	const ownAddress = "envoy, infrastructure: {annotations: {lbipam.cilium.io/ips: 192.0.2.11}}"
	r := newRepo(t)
	r.write("mainstay.yaml", "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: home}, "+
		"spec: {skip: [{kind: GatewayClass, name: skipped}]}}")
	r.put("unrelated", "1")
	c := follow(t, storeForInputs(t), gitsync.Config{Repo: r.dir})
	for _, tc := range []struct {
		name, annotations, spec string
		isServed                bool
	}{
		{"web", "", "envoy, infrastructure: {labels: {team: a}}", true},
		{"web", "", ownAddress, false},
		{"web", "", "tailscale", false},
		{"web", "", parameters, false},
		{"web", "", "tuned", false},
		{"web", "", "skipped", false},
		{"web", gateway.PublicAnnotation + `: "true"`, parameters, true},
		{"web", gateway.PublicAnnotation + `: "true"`, "tuned", true},
		{"web", "", "gke-l7-rilb", false},
		{"web", "networking.istio.io/service-type: ClusterIP", "istio", false},
		{"web", "cloud.google.com/load-balancer-type: Internal", "istio", false},
		{"web", "example.com/mail-address: ops", "istio", true},
		{"internal", "", "mainstay", false},
		{"internal", gateway.PublicAnnotation + `: "true"`, ownAddress, true},
	} {
		r.write("gateway.yaml", fmt.Sprintf(manifests, tc.name, tc.annotations, tc.spec))
		commit := r.commit("next")
		view := c.awaitActive(commit)
		isServed := len(hosts.DNSNames(view, time.Now())) > 0
		hasNote := slices.ContainsFunc(revision(view, commit).Notes(), func(note object.Problem) bool {
			return strings.Contains(note.Message, gateway.NotServed)
		})
		if isServed != tc.isServed || hasNote == isServed {
			t.Errorf("%+v: served: %v, note: %v", tc, isServed, hasNote)
		}
	}
}
