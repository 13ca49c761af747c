package e2e

import (
	"encoding/json"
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

// policiesBetweenHosts checks which connections between hosts the policies allow. A Pod that may only send DNS requests
// resolves names but connects to none. Into a guarded Pod, only the connections that a policy lists get through.
func (f *fleet) policiesBetweenHosts(t *testing.T) {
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
	f.eventually(t, "the Pods for the policies are gone", func() error {
		if n := len(f.containersOn(t, f.nodes...)); n != shopPods*2 {
			return fmt.Errorf("%d containers", n)
		}
		return nil
	})
}

// podRange returns a node's range of Pod addresses.
func (f *fleet) podRange(t *testing.T, m *member) string {
	t.Helper()
	var node struct{ Spec struct{ PodCIDR string } }
	err := json.Unmarshal([]byte(f.mainstay(t, "get", "node", m.name, "-o", "json")), &node)
	if err != nil || node.Spec.PodCIDR == "" {
		t.Fatalf("the range of %s: %q, %v", m.name, node.Spec.PodCIDR, err)
	}
	return node.Spec.PodCIDR
}

// reachesOnly waits until a prober gets answers from the URLs in reaches, and only timeouts from the other URLs in all.
// DNS must work for every URL.
func (f *fleet) reachesOnly(t *testing.T, who string, p prober, all, reaches []string) {
	t.Helper()
	const many = 30
	want := map[string]string{}
	for _, url := range all {
		want[url] = "no answer"
	}
	for _, url := range reaches {
		want[url] = "answers"
	}
	before := p.look(t)
	f.eventually(t, who, func() error {
		after := p.look(t)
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

// outcome summarises the requests between two tallies. many is how many answers, or failures, it
// takes to be sure.
func outcome(before, after tally, many int) string {
	answered := after.OK - before.OK
	failed := after.Failed - before.Failed
	_, address, isDial := strings.Cut(after.Error, "dial tcp ") // "lookup NAME" instead of an address: DNS failed
	switch {
	case answered > 0 && failed > 0:
		return fmt.Sprintf("both: %d answers and %d failures, the last: %s", answered, failed, after.Error)
	case answered >= many:
		return "answers"
	case failed < many:
		return "too few requests"
	case isDial && !strings.HasPrefix(address, "lookup") && strings.HasSuffix(after.Error, "i/o timeout"):
		return "no answer"
	}
	return after.Error
}
