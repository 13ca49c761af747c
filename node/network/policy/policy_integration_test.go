//go:build integration

package policy

import (
	"context"
	"net/netip"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/cluster/netpolicy"
	"github.com/mainstay-cluster/mainstay/cluster/netpolicy/suite"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// newEnforcer returns an Enforcer and removes its table at the end of the test.
func newEnforcer(t testing.TB) *Enforcer {
	t.Helper()
	e := freshEnforcer()
	t.Cleanup(func() { check(t, e.Cleanup(context.Background())) })
	return e
}

// networkOf returns what a server would send to the cluster's only node.
func networkOf(t *testing.T, c suite.Cluster) *nodeproto.Network {
	t.Helper()
	var objects []object.Object
	for _, ns := range c.Namespaces {
		objects = append(objects, ns)
	}
	for _, pod := range c.Pods {
		objects = append(objects, pod)
	}
	view := statetest.New(t, objects...).View()
	n := nodeproto.NewNetwork()
	n.Peers[node] = nodeproto.Peer{Name: node, PodCIDR: suite.Range, Address: "192.0.2.1"}
	for _, p := range c.Policies {
		resolved := netpolicy.Resolve(view, p)
		n.Policies[types.NamespacedName{Namespace: p.Namespace, Name: p.Name}] = &resolved
	}
	return n
}

// TestPolicyConformanceSuite runs Kubernetes' suite with real packets: all cases one after the other, the same in
// reverse order, and each with a new Enforcer, as after a restart of the agent.
func TestPolicyConformanceSuite(t *testing.T) {
	h := newHost(t)
	cases := suite.Cases()
	e := newEnforcer(t)
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			h.assertEnforced(t, e, c, nodeproto.NetworkChange{Policies: true})
		})
	}
	slices.Reverse(cases)
	for _, c := range cases {
		t.Run("back to "+c.Name, func(t *testing.T) {
			h.assertEnforced(t, e, c, nodeproto.NetworkChange{Policies: true})
		})
	}
	for _, c := range cases {
		t.Run("full sync "+c.Name, func(t *testing.T) {
			h.assertEnforced(t, newEnforcer(t), c, nodeproto.NetworkChange{Full: true})
		})
	}
}

func (h *host) assertEnforced(t *testing.T, e *Enforcer, c suite.Cluster, changed nodeproto.NetworkChange) {
	t.Helper()
	check(t, e.Apply(t.Context(), networkOf(t, c), changed))
	var wanted, unwanted []suite.Probe
	for p := range c.Probes() {
		if c.Allowed(p) {
			wanted = append(wanted, p)
		} else {
			unwanted = append(unwanted, p)
		}
	}
	h.assertProbes(t, wanted, unwanted)
}

// nodePod represents the node itself in probes.
func nodePod() *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "the", Name: "node"},
		Status:     corev1.PodStatus{PodIP: gateway.String()},
	}
}

// With everything denied, the node still reaches its Pods and they can use its DNS, but nothing else.
func TestDefaultDenyAllowsNodeAndDNS(t *testing.T) {
	h := newHost(t)
	c := suite.Case("should support a 'default-deny-all' policy")
	check(t, newEnforcer(t).Apply(t.Context(), networkOf(t, c), nodeproto.NetworkChange{Full: true}))
	pod := c.Pods[0]
	free := c.Pods[3]
	host := nodePod()
	wanted := []suite.Probe{
		{From: host, To: pod, Protocol: tcp, Port: 80},
		{From: host, To: pod, Protocol: udp, Port: 81},
		{From: pod, To: host, Protocol: tcp, Port: 53},
		{From: pod, To: host, Protocol: udp, Port: 53},
		{From: free, To: host, Protocol: tcp, Port: 80},
	}
	unwanted := []suite.Probe{
		{From: pod, To: host, Protocol: tcp, Port: 80},
		{From: pod, To: host, Protocol: udp, Port: 81},
	}
	h.assertProbes(t, wanted, unwanted)
}

// Policies apply to the endpoint behind a Service's address. A Pod always reaches itself through its own Service.
func TestPolicyAppliesAfterDNAT(t *testing.T) {
	h := newHost(t)
	c := suite.Case("should enforce egress policy allowing traffic to a server in a different namespace " +
		"based on PodSelector and NamespaceSelector")
	c.Policies = append(c.Policies, suite.Case("should support a 'default-deny-ingress' policy").Policies...)
	check(t, newEnforcer(t).Apply(t.Context(), networkOf(t, c), nodeproto.NetworkChange{Full: true}))
	run(t, "nft add table ip np-services")
	t.Cleanup(func() { run(t, "nft delete table ip np-services") })
	run(t, "nft add chain ip np-services pre { type nat hook prerouting priority dstnat ; }")
	run(t, "nft add chain ip np-services post { type nat hook postrouting priority srcnat ; }")
	a := c.Pods[0]
	itsPeer := c.Pods[3]
	another := c.Pods[4]
	for ip, pod := range map[string]*corev1.Pod{"10.96.0.1": a, "10.96.0.2": itsPeer, "10.96.0.3": another} {
		run(t, "nft add rule ip np-services pre ip daddr "+ip+" dnat to "+pod.Status.PodIP)
	}
	run(t, "nft add rule ip np-services post ip saddr "+a.Status.PodIP+" ip daddr "+a.Status.PodIP+" masquerade")
	at := func(ip string) netip.AddrPort { return netip.MustParseAddrPort(ip + ":80") }
	denied := h.send(t, corev1.ProtocolTCP, a.Status.PodIP, at("10.96.0.3"))
	got := map[netip.AddrPort]bool{}
	h.waitForPacket(t, h.send(t, corev1.ProtocolTCP, a.Status.PodIP, at("10.96.0.2")), got, "an allowed Pod's Service")
	h.waitForPacket(t, h.send(t, corev1.ProtocolTCP, a.Status.PodIP, at("10.96.0.1")), got, "a Pod's own Service")
	if h.arrived(t, denied, got) {
		t.Error("a Service of a Pod that the policy does not allow was reached")
	}
}

// An established connection survives a new policy that would not have allowed it, as in Kubernetes.
func TestPolicyKeepsEstablishedConnections(t *testing.T) {
	h := newHost(t)
	open := suite.Case("no policy")
	e := newEnforcer(t)
	run(t, "nft add table ip np-services")
	t.Cleanup(func() { run(t, "nft delete table ip np-services") })
	// The kernel tracks connections only if a rule needs it. On a node, the rules of the Pod network do.
	run(t, "nft add chain ip np-services post { type nat hook postrouting priority srcnat ; }")
	run(t, "nft add rule ip np-services post ip saddr 192.0.2.0/24 masquerade")
	check(t, e.Apply(t.Context(), networkOf(t, open), nodeproto.NetworkChange{Full: true}))
	from := open.Pods[3].Status.PodIP
	to := target(suite.Probe{To: open.Pods[0], Port: 80})
	client := h.send(t, corev1.ProtocolTCP, from, to)
	h.waitForPacket(t, client, nil, "a connection without any policy")
	server := h.accept(t, to)
	deny := suite.Case("should support a 'default-deny-all' policy")
	check(t, e.Apply(t.Context(), networkOf(t, deny), nodeproto.NetworkChange{Policies: true}))
	refused := h.send(t, corev1.ProtocolTCP, from, to)
	h.exchange(t, client.fd, server)
	h.exchange(t, server, client.fd)
	if h.arrived(t, refused, nil) {
		t.Error("a new connection gets through")
	}
}

func TestApplyCorrectsDrift(t *testing.T) {
	h := newHost(t)
	c := suite.Case("three policies over all namespaces")
	e := newEnforcer(t)
	check(t, e.Apply(t.Context(), networkOf(t, c), nodeproto.NetworkChange{Full: true}))
	for name, damage := range map[string]string{
		"everything flushed": "nft flush ruleset",
		"table removed":      "nft delete table ip TABLE",
		"table dormant":      "nft add table ip TABLE { flags dormant ; }",
		"chain flushed":      "nft flush chain ip TABLE ingress",
		"map flushed":        "nft flush map ip TABLE egress",
	} {
		t.Run(name, func(t *testing.T) {
			run(t, strings.ReplaceAll(damage, "TABLE", e.Table()))
			h.assertEnforced(t, e, c, nodeproto.NetworkChange{})
		})
	}
}

// Other programs' rules are left alone. Also, there is no table when there is nothing to enforce.
func TestEnforcerKeepsForeignRules(t *testing.T) {
	run(t, "nft add table ip np-theirs")
	t.Cleanup(func() { run(t, "nft delete table ip np-theirs") })
	run(t, "nft add chain ip np-theirs forward { type filter hook forward priority filter ; }")
	before := listRuleset(t)
	e := newEnforcer(t)
	free := networkOf(t, suite.Case("no policy"))
	restricted := networkOf(t, suite.Case("three policies over all namespaces"))
	for _, end := range []func() error{
		func() error { return e.Apply(t.Context(), free, nodeproto.NetworkChange{Policies: true}) },
		func() error { return e.Cleanup(t.Context()) },
		func() error { return e.Cleanup(t.Context()) },
	} {
		check(t, e.Apply(t.Context(), restricted, nodeproto.NetworkChange{Full: true}))
		if during := listRuleset(t); during == before {
			t.Fatal("nothing is enforced")
		}
		check(t, end())
		if after := listRuleset(t); after != before {
			t.Errorf("rules before:\n%s\nafter:\n%s", before, after)
		}
	}
}

func listRuleset(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("nft", "-s", "list", "ruleset").Output()
	check(t, err)
	return string(out)
}

// While the table changes, no packet may pass that both the old and the new policies forbid. The table changes when
// different policies select a Pod. It also changes when an agent starts, because the agent does not know the existing
// table and rebuilds it.
func TestPolicyUpdateLeaksNoPackets(t *testing.T) {
	deny := suite.Case("should support a 'default-deny-ingress' policy")
	n := networkOf(t, deny)
	from := deny.Pods[3].Status.PodIP
	free := target(suite.Probe{To: deny.Pods[4], Port: 80})
	denied := target(suite.Probe{To: deny.Pods[0], Port: 80})
	const minChanges, minPackets = 50, 5000
	for name, change := range map[string]func(e *Enforcer, i int) error{
		"rebuilt":        func(_ *Enforcer, _ int) error { return applyWithSlowChains(freshEnforcer(), n) },
		"other policies": func(e *Enforcer, i int) error { return applyWithSlowChains(e, duplicatePolicies(n, i%2+1)) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			e := newEnforcer(t)
			done := make(chan error)
			var sent atomic.Int64
			check(t, applyWithSlowChains(e, n))
			go func() {
				var err error
				for i := 0; (i < minChanges || sent.Load() < minPackets) && err == nil; i++ {
					err = change(e, i)
				}
				done <- err
			}()
			check(t, h.flood(t, from, denied, &sent, done))
			got := map[netip.AddrPort]bool{}
			last := h.send(t, corev1.ProtocolUDP, from, free)
			h.waitForPacket(t, last, map[netip.AddrPort]bool{}, "a packet that no policy restricts")
			if h.collect(h.udp[denied], got); len(got) > 0 {
				t.Errorf("%d of %d packets got through", len(got), sent.Load())
			}
		})
	}
}

// applyWithSlowChains enforces n with slow chains, so that many packets are in flight whenever the table changes.
func applyWithSlowChains(e *Enforcer, n *nodeproto.Network) error {
	want := e.render(n)
	for _, base := range []string{egress, ingress, input} {
		long := want.chains[base]
		long.rules = slices.Concat(slices.Repeat([]string{"meta mark 0x12345678 drop"}, 500), long.rules)
		want.chains[base] = long
	}
	return e.syncTable(context.Background(), want)
}

// duplicatePolicies returns n with that many copies of every policy, under new names.
func duplicatePolicies(n *nodeproto.Network, times int) *nodeproto.Network {
	out := *n
	out.Policies = map[types.NamespacedName]*nodeproto.Policy{}
	for i := range times {
		for key, p := range n.Policies {
			key.Name += strconv.Itoa(i)
			copied := *p
			copied.Name = key.Name
			out.Policies[key] = &copied
		}
	}
	return &out
}
