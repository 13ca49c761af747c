//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// policies are NetworkPolicies in two namespaces. Pods in locked may only send DNS requests. Pods in guarded accept no
// connections, except that "open" accepts some from the cluster. %s is an address range excluded from that exception.
const policies = `apiVersion: v1
kind: Namespace
metadata: {name: locked}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny-egress, namespace: locked}
spec: {podSelector: {}, policyTypes: [Egress]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: allow-dns, namespace: locked}
spec:
  podSelector: {}
  policyTypes: [Egress]
  egress:
  - to:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
      podSelector: {matchLabels: {k8s-app: kube-dns}}
    ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
---
apiVersion: v1
kind: Namespace
metadata: {name: guarded}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny-ingress, namespace: guarded}
spec: {podSelector: {}, policyTypes: [Ingress]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: allow-some, namespace: guarded}
spec:
  podSelector: {matchLabels: {app: open}}
  policyTypes: [Ingress]
  ingress:
  - from: [{ipBlock: {cidr: 10.0.0.0/8, except: [%s]}}]
    ports: [{protocol: TCP, port: 9000, endPort: 9005}]
`

// servingPod returns a Pod in guarded that listens on three ports, and a headless Service that gives it a name.
func servingPod(name, node string) string {
	var containers strings.Builder
	for _, port := range []int{9000, 9005, 9010} {
		fmt.Fprintf(&containers, "  - {name: at-%[1]d, image: \"probe:1.0\", args: [\":%[1]d\"]}\n", port)
	}
	return fmt.Sprintf(`---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: guarded, labels: {app: %[1]s}}
spec:
  nodeName: %[2]s
  containers:
%[3]s---
apiVersion: v1
kind: Service
metadata: {name: %[1]s, namespace: guarded}
spec: {clusterIP: None, selector: {app: %[1]s}, ports: [{port: 9000}]}
`, name, node, containers.String())
}

// A Pod that may only send DNS requests resolves names but connects to none. Into a guarded Pod, only the connections
// that a policy lists get through.
func TestNetworkPolicyHoldsBetweenHosts(t *testing.T) {
	t.Parallel()
	f := newWeb(t, 3)
	const (
		web       = "http://web.default/"
		firstPort = "http://open.guarded:9000/"
		lastPort  = "http://open.guarded:9005/"
		otherPort = "http://open.guarded:9010/"
		shut      = "http://shut.guarded:9000/"
	)
	all := []string{web, firstPort, lastPort, otherPort, shut}
	n1 := f.nodes[0]
	n2 := f.nodes[1]
	n3 := f.nodes[2]
	inmate := probePod("inmate", "nodeName: n3", "9020", all)
	inmate = strings.Replace(inmate, "{name: inmate,", "{name: inmate, namespace: locked,", 1)
	f.converge(t, f.commit(t, "policies", map[string]string{
		"policies.yaml": fmt.Sprintf(policies, f.podRange(t, n1)) +
			servingPod("open", n3.name) +
			servingPod("shut", n3.name) +
			inmate +
			probePod("excepted", "nodeName: n1", "9021", all) +
			probePod("let-in", "nodeName: n2", "9022", all),
	}))
	for _, tc := range []struct {
		who     string
		at      prober
		reaches []string
	}{
		{"a Pod that may only send DNS requests", prober{at: n3.host.IP.String() + ":9020"}, nil},
		{"a Pod on the excepted node", prober{at: n1.host.IP.String() + ":9021"}, []string{web}},
		{"a Pod on another node", prober{at: n2.host.IP.String() + ":9022"}, []string{web, firstPort, lastPort}},
	} {
		f.reachesOnly(t, tc.who, tc.at, all, tc.reaches)
	}
	f.converge(t, f.commit(t, "no policies\n\nDelete-Objects: 30", map[string]string{"policies.yaml": ""}))
	eventually(t, "the Pods for the policies are gone", func() error {
		if n := len(f.containersOn(t, f.nodes...)); n != 2*f.webPods() {
			return fmt.Errorf("%d containers", n)
		}
		return nil
	})
	t.Run("cleanup restores the host", n3.checkCleanup)
}

// podRange returns a node's range of Pod addresses.
func (f *fleet) podRange(t *testing.T, m *fleetNode) string {
	t.Helper()
	var node struct{ Spec struct{ PodCIDR string } }
	err := json.Unmarshal([]byte(f.mainstay(t, "get", "node", m.name, "-o", "json")), &node)
	if err != nil || node.Spec.PodCIDR == "" {
		t.Fatalf("the range of %s: %q, %v", m.name, node.Spec.PodCIDR, err)
	}
	return node.Spec.PodCIDR
}

// reachesOnly waits until a prober gets responses from the URLs in reaches, and only timeouts from the other URLs in
// all. DNS must work for every URL.
func (f *fleet) reachesOnly(t *testing.T, who string, p prober, all, reaches []string) {
	t.Helper()
	const many = 30
	want := map[string]string{}
	for _, url := range all {
		want[url] = "dropped"
	}
	for _, url := range reaches {
		want[url] = "responds"
	}
	before := p.results(t)
	eventually(t, who, func() error {
		after := p.results(t)
		got := map[string]string{}
		for _, url := range all {
			got[url] = outcome(before[url], after[url], many)
		}
		diff := cmp.Diff(want, got)
		if diff == "" {
			return nil
		}
		for _, result := range got {
			if strings.HasPrefix(result, "both") { // some requests were older than the policies: start counting again
				before = after
			}
		}
		return fmt.Errorf("-want +got:\n%s", diff)
	})
}

// outcome summarises the requests between two results. many is how many responses or failures it takes to be sure.
func outcome(before, after probeResults, many int) string {
	succeeded := after.OK - before.OK
	failed := after.Failed - before.Failed
	switch {
	case succeeded > 0 && failed > 0:
		return fmt.Sprintf("both: %d responses and %d failures, the last: %s", succeeded, failed, after.Error)
	case succeeded >= many:
		return "responds"
	case failed < many:
		return "too few requests"
	case after.Dropped:
		return "dropped"
	}
	return after.Error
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

// vault returns a Deployment and its Service in the namespace walled, on the second node.
func vault() string {
	const nodeName = "    spec:\n      nodeName: n2\n"
	manifest := strings.Replace(deployment("vault", "hello:1.0", 1), "    spec:\n", nodeName, 1) +
		service("vault", "ClusterIP", "", "")
	inNamespace := strings.NewReplacer(
		"  name: vault\n", "  name: vault\n  namespace: walled\n",
		"{name: vault}", "{name: vault, namespace: walled}",
	)
	return "apiVersion: v1\nkind: Namespace\nmetadata: {name: walled}\n---\n" + inNamespace.Replace(manifest)
}

// A Pod is denied access to a namespace on another node, and then allowed again.
func TestNetworkPolicyChangesApplyToRunningPods(t *testing.T) {
	t.Parallel()
	f := newWeb(t, 2)
	const url = "http://vault.walled/"
	f.converge(t, f.commit(t, "a vault", map[string]string{
		"vault.yaml":   vault(),
		"visitor.yaml": probePod("visitor", "nodeName: n1", "9013", []string{url}),
	}))
	visitor := prober{at: f.nodes[0].host.IP.String() + ":9013"}
	awaitSteady(t, visitor)

	f.converge(t, f.commit(t, "deny all", map[string]string{"walls.yaml": denyAll}))
	f.reachesOnly(t, "a visitor who is denied access", visitor, []string{url}, nil)
	f.converge(t, f.commit(t, "allow the visitor", map[string]string{"walls.yaml": denyAll + allowVisitor}))
	f.reachesOnly(t, "a visitor who is allowed access", visitor, []string{url}, []string{url})
	const confirmed = "no vault\n\nDelete-Objects: 10"
	f.converge(t, f.commit(t, confirmed, map[string]string{"vault.yaml": "", "visitor.yaml": "", "walls.yaml": ""}))
	eventually(t, "the vault is gone", func() error {
		for name := range f.nodes[1].containers(t) {
			if strings.Contains(name, "_vault-") {
				return errors.New(name)
			}
		}
		return nil
	})
}
