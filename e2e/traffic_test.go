package e2e

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// programmed is how long nodes may take to program their networks for an active commit.
const programmed = time.Second

// probePod returns a Pod that runs e2e/probe for some URLs. The results are served on a port of the Pod and on the same
// port of its node. spec has additional fields of the Pod's spec.
func probePod(name, spec, port string, urls []string) string {
	args := strings.Join(append([]string{":" + port}, urls...), `", "`)
	return fmt.Sprintf(`---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, labels: {app: %[1]s}}
spec:
  %[2]s
  terminationGracePeriodSeconds: 1
  containers:
  - name: app
    image: probe:1.0
    args: ["%[4]s"]
    ports: [{name: http, containerPort: %[3]s, hostPort: %[3]s}]
    readinessProbe: {tcpSocket: {port: http}, periodSeconds: 1}
`, name, spec, port, args)
}

// ways returns URLs that reach Pods by different paths, each with a description. One set is for ordinary Pods, the
// other for Pods in the host's network.
func (f *fleet) ways() (fromPod, fromHost map[string]string) {
	n1 := f.nodes[0]
	n2 := f.nodes[1]
	n3 := f.nodes[2]
	fromPod = map[string]string{
		"http://self.default/": "its own Service",
		"http://host/":         "a Service of a Pod on a host's network",
		"http://one.parts.default.svc.cluster.local:9012/": "a Pod by its hostname",
		"http://parts:9012/":                       "a headless Service",
		"http://alias/":                            "another name of a Service",
		"http://" + n3.host.IP.String() + ":9012/": "another node's host port",
		"http://" + n1.host.IP.String() + ":9010/": "its own node's host port",
		n3.url(): "another node's node port",
	}
	fromHost = map[string]string{
		"http://" + webAddress + "/":                       "a cluster address",
		"http://web.default/":                              "a Service's name",
		"http://host/":                                     "its own Service",
		"http://one.parts.default.svc.cluster.local:9012/": "a Pod by its hostname",
		"http://" + n1.host.IP.String() + ":9010/":         "another node's host port",
		n2.url(): "its own node's node port",
	}
	return fromPod, fromHost
}

// waysServices are Services that some of the ways use.
const waysServices = `---
apiVersion: v1
kind: Service
metadata: {name: parts}
spec: {clusterIP: None, selector: {app: one}, ports: [{port: 9012}]}
---
apiVersion: v1
kind: Service
metadata: {name: alias}
spec: {type: ExternalName, externalName: web.default.svc.cluster.local}
`

// waysToPods tries every way to a Pod for a while. No request may fail.
func (f *fleet) waysToPods(t *testing.T) {
	const hostNetwork = "nodeName: n2\n  hostNetwork: true\n  dnsPolicy: ClusterFirstWithHostNet"
	fromPod, fromHost := f.ways()
	defer func() { f.converge(t, f.commit(t, "no more ways", map[string]string{"ways.yaml": ""})) }()
	f.converge(t, f.commit(t, "ways", map[string]string{
		"ways.yaml": waysServices +
			probePod("self", "nodeName: n1", "9010", slices.Collect(maps.Keys(fromPod))) +
			service("self", "ClusterIP", "", "") +
			probePod("host", hostNetwork, "9011", slices.Collect(maps.Keys(fromHost))) +
			service("host", "ClusterIP", "", "") +
			probePod("one", "nodeName: n3\n  hostname: one\n  subdomain: parts", "9012", nil),
	}))
	for _, from := range []struct {
		who, at string
		ways    map[string]string
	}{
		{"a Pod", f.nodes[0].host.IP.String() + ":9010", fromPod},
		{"a host", f.nodes[1].host.IP.String() + ":9011", fromHost},
	} {
		p := prober{at: from.at}
		before := p.steady(t, patience)
		time.Sleep(time.Second) // let requests run
		after := p.look(t)
		for url, way := range from.ways {
			answered := after[url].OK - before[url].OK
			failed := after[url].Failed - before[url].Failed
			if answered == 0 || failed > 0 {
				t.Errorf("from %s to %s, %s: %d answered, %d failed: %s",
					from.who, way, url, answered, failed, after[url].Error)
			}
		}
	}
}

const (
	// denyAll lets no connection into the namespace walled.
	denyAll = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: shut, namespace: walled}
spec: {podSelector: {}, policyTypes: [Ingress]}
`
	// allowVisitor lets the Pod visitor into the Pods of vault.
	allowVisitor = `---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: door, namespace: walled}
spec:
  podSelector: {matchLabels: {app: vault}}
  ingress:
  - from:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: default}}
      podSelector: {matchLabels: {app: visitor}}
    ports: [{port: http}]
`
)

// vault returns a Deployment and its Service in the namespace walled, on the third node.
func vault() string {
	const nodeName = "    spec:\n      nodeName: n3\n"
	manifest := strings.Replace(deployment("vault", "hello:1.0", 1), "    spec:\n", nodeName, 1) +
		service("vault", "ClusterIP", "", "")
	inNamespace := strings.NewReplacer(
		"  name: vault\n", "  name: vault\n  namespace: walled\n",
		"{name: vault}", "{name: vault, namespace: walled}",
	)
	return "apiVersion: v1\nkind: Namespace\nmetadata: {name: walled}\n---\n" + inNamespace.Replace(manifest)
}

// policyChanges denies a Pod access to a namespace on another node, and then allows it again.
func (f *fleet) policyChanges(t *testing.T) {
	const url = "http://vault.walled/"
	f.converge(t, f.commit(t, "a vault", map[string]string{
		"vault.yaml":   vault(),
		"visitor.yaml": probePod("visitor", "nodeName: n1", "9013", []string{url}),
	}))
	visitor := prober{at: f.nodes[0].host.IP.String() + ":9013"}
	visitor.steady(t, patience)

	f.converge(t, f.commit(t, "deny all", map[string]string{"walls.yaml": denyAll}))
	f.reachesOnly(t, "a visitor who is denied access", visitor, []string{url}, nil)
	f.converge(t, f.commit(t, "allow the visitor", map[string]string{"walls.yaml": denyAll + allowVisitor}))
	f.reachesOnly(t, "a visitor who is allowed access", visitor, []string{url}, []string{url})
	const confirmed = "no vault\n\nDelete-Objects: 10"
	f.converge(t, f.commit(t, confirmed, map[string]string{"vault.yaml": "", "visitor.yaml": "", "walls.yaml": ""}))
	f.eventually(t, "the vault is gone", func() error {
		for name := range f.nodes[2].containers(t) {
			if strings.Contains(name, "_vault-") {
				return errors.New(name)
			}
		}
		return nil
	})
}
