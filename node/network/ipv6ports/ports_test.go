package ipv6ports

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
	"github.com/mainstay-cluster/mainstay/node/network/sockets"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// The Pods have loopback addresses, so that integration tests can listen there.
const localPod, remotePod = "127.0.0.2", "127.0.0.3"

var web = types.NamespacedName{Namespace: "default", Name: "web"}

// networkWithBalancer returns a network with IPv6 and a LoadBalancer at port 80 and node port 30080. Its Pods are on n1
// and n2.
func networkWithBalancer() *nodeproto.Network {
	svc := &corev1.Service{Spec: corev1.ServiceSpec{
		Type:      corev1.ServiceTypeLoadBalancer,
		ClusterIP: "10.96.0.7",
		Ports:     []corev1.ServicePort{{Port: 80, NodePort: 30080}},
	}}
	traffic.SetBalancer(svc, traffic.Balancer{Ports: []string{"80/TCP"}})
	n := nodeproto.NewNetwork()
	n.Settings.IPv6 = true
	n.Services[web] = svc
	n.Slices[web] = map[string]*discoveryv1.EndpointSlice{"web-1": {
		AddressType: discoveryv1.AddressTypeIPv4,
		Ports:       []discoveryv1.EndpointPort{{Port: new(int32(8080))}},
		Endpoints: []discoveryv1.Endpoint{
			{Addresses: []string{localPod}, NodeName: new("n1")},
			{Addresses: []string{remotePod}, NodeName: new("n2")},
		},
	}}
	return n
}

// podWith returns the running Pod of n1, with ports that lead to its port 8080.
func podWith(ports ...corev1.ContainerPort) []runtime.Pod {
	for i := range ports {
		ports[i].ContainerPort = 8080
	}
	return []runtime.Pod{{
		Pod:     &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Ports: ports}}}},
		Sandbox: runtime.Sandbox{Running: true, IP: netip.MustParseAddr(localPod)},
	}}
}

// reachable lists the ports at which a client reaches Pods, each with the last digits of their addresses.
func reachable(ports []relay.Port, client string) string {
	var all []string
	address := netip.MustParseAddr(client)
	for _, p := range ports {
		pods := ""
		for _, target := range p.Targets {
			if p.Clients.Admits(address) && target.Clients.Admits(address) {
				pods += fmt.Sprint(target.Address.Addr().As4()[3])
			}
		}
		at := fmt.Sprint(p.Number)
		if p.Address.IsValid() {
			at = netip.AddrPortFrom(p.Address, p.Number).String()
		}
		if pods != "" {
			all = append(all, at+">"+pods)
		}
	}
	return strings.Join(all, " ")
}

func TestServicesKeepTheirRestrictions(t *testing.T) {
	ranges := func(ranges ...string) func(*corev1.Service) {
		return func(svc *corev1.Service) { svc.Spec.LoadBalancerSourceRanges = ranges }
	}
	allocated := func(b traffic.Balancer) func(*corev1.Service) {
		return func(svc *corev1.Service) { traffic.SetBalancer(svc, b) }
	}
	local := func(svc *corev1.Service) { svc.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal }
	for name, tc := range map[string]struct {
		change func(*corev1.Service)
		want   string
	}{
		"no restriction":        {ranges(), "30080>23 80>23"},
		"the client's range":    {ranges("10.0.0.0/8", " 2001:db8::/32"), "30080>23 80>23"},
		"another range":         {ranges("2001:db9::/32"), "30080>23"},
		"all of IPv4":           {ranges("0.0.0.0/0"), "30080>23"},
		"internal":              {allocated(traffic.Balancer{}), "30080>23"},
		"an address of its own": {allocated(traffic.Balancer{Address: "192.0.2.200"}), "30080>23"},
		"traffic policy Local":  {local, "30080>2 80>2"},
		"only a cluster IP":     {func(svc *corev1.Service) { svc.Spec.Type = corev1.ServiceTypeClusterIP }, ""},
	} {
		n := networkWithBalancer()
		tc.change(n.Services[web])
		if got := reachable(portsOf(n, "n1", nil), "2001:db8::1"); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestHostPortsKeepTheirAddresses(t *testing.T) {
	pods := podWith(
		corev1.ContainerPort{HostPort: 80}, // takes precedence over the LoadBalancer
		corev1.ContainerPort{HostPort: 81, HostIP: "127.0.0.1"},
		corev1.ContainerPort{HostPort: 82, HostIP: "192.0.2.1"},
		corev1.ContainerPort{HostPort: 83, HostIP: "0.0.0.0"},
		corev1.ContainerPort{HostPort: 84, HostIP: "::"},
		corev1.ContainerPort{HostPort: 85, HostIP: "::1"},
		corev1.ContainerPort{},
	)
	const want = "80>2 84>2 [::1]:85>2 30080>23"
	if got := reachable(portsOf(networkWithBalancer(), "n1", pods), "2001:db8::1"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	pods[0].Sandbox.Running = false
	if got := portsOf(nodeproto.NewNetwork(), "n1", pods); len(got) > 0 {
		t.Errorf("a stopped Pod has %v", got)
	}
}

func TestPoliciesJudgeTheRealClient(t *testing.T) {
	type rule = nodeproto.PolicyRule
	block := func(cidr string, except ...string) rule {
		return rule{Blocks: []nodeproto.PolicyBlock{{CIDR: cidr, Except: except}}}
	}
	port := func(protocol corev1.Protocol, number int32, pods ...string) rule {
		p := nodeproto.PolicyPort{Protocol: protocol, First: number, Last: number, Pods: pods}
		return rule{Anyone: true, Ports: []nodeproto.PolicyPort{p}}
	}
	const open, closed = "81>2 30080>23 80>23", ""
	for name, tc := range map[string]struct {
		rule rule
		want string
	}{
		"anyone":                  {rule{Anyone: true}, open},
		"every Pod":               {rule{EveryPod: true}, closed},
		"the nodes' addresses":    {rule{Addresses: []string{"127.0.0.1"}}, closed},
		"all of IPv4":             {block("0.0.0.0/0"), closed},
		"the client's block":      {block("2001:db8::/32"), open},
		"another block":           {block("2001:db9::/32"), closed},
		"an exception":            {block("::/0", "2001:db8::/64"), closed},
		"an unreadable exception": {block("::/0", "nonsense"), closed},
		"the Pods' port":          {port("TCP", 8080), open},
		"every TCP port":          {port("TCP", 0), open},
		"a lower port":            {port("TCP", 80), closed},
		"a higher port":           {port("TCP", 8081), closed},
		"another protocol":        {port("UDP", 8080), closed},
		"a named port of one Pod": {port("TCP", 8080, remotePod), "30080>3 80>3"},
		"an undefined named port": {rule{Anyone: true, NoPort: true}, closed},
	} {
		n := networkWithBalancer()
		n.Policies[web] = &nodeproto.Policy{Pods: []string{localPod, remotePod}, Ingress: &[]rule{tc.rule}}
		ports := portsOf(n, "n1", podWith(corev1.ContainerPort{HostPort: 81}))
		if got := reachable(ports, "2001:db8::1"); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
		if got := reachable(ports, "::1"); got != open {
			t.Errorf("%s: the node itself reaches only %q", name, got)
		}
	}
}

func TestEgressPolicyRestrictsNoClient(t *testing.T) {
	n := networkWithBalancer()
	n.Policies[web] = &nodeproto.Policy{Pods: []string{localPod}, Egress: &[]nodeproto.PolicyRule{}}
	if got := reachable(portsOf(n, "n1", nil), "2001:db8::1"); got != "30080>23 80>23" {
		t.Errorf("got %q", got)
	}
}

// P5: the relay keeps serving host ports while an agent starts.
func TestStartingAgentKeepsPortsUntilPodsAreListed(t *testing.T) {
	e := New(Config{SetPorts: func(_ context.Context, ports []relay.Port) { t.Errorf("the ports are now %v", ports) }})
	e.created = time.Now().Add(time.Hour) // so that a busy machine does not run into listTimeout
	if err := e.Apply(t.Context(), networkWithBalancer(), nodeproto.NetworkChange{Full: true}); err != nil {
		t.Error(err)
	}
	e.SetPods(nil)
	if !wakeup.IsClosed(e.Changed()) {
		t.Error("the first list triggers no Apply")
	}
	e.SetPods(podWith())
	if wakeup.IsClosed(e.Changed()) {
		t.Error("a Pod without host ports triggers an Apply")
	}
	e.SetPods(podWith(corev1.ContainerPort{HostPort: 80}))
	if !wakeup.IsClosed(e.Changed()) {
		t.Error("a new host port triggers no Apply")
	}
}

func TestP15PortsOfOthersAreReported(t *testing.T) {
	n := networkWithBalancer()
	n.Peers["n1"] = nodeproto.Peer{Router: true}
	n.Hosts["a:443"] = &ingress.Host{Port: 443}
	e := New(Config{Node: "n1"})
	e.ports = portsOf(n, "n1", podWith(
		corev1.ContainerPort{HostPort: 85, HostIP: "::1"},
		corev1.ContainerPort{HostPort: 443, HostIP: "2001:db8::2"},
	))
	e.listening = func() ([]sockets.Socket, error) {
		return []sockets.Socket{
			{Address: netip.MustParseAddr("2001:db8::2"), Protocol: "tcp", Port: 80},
			{Address: netip.MustParseAddr("2001:db8::2"), Protocol: "udp", Port: 30080},
			{Address: netip.MustParseAddr("2001:db8::2"), Protocol: "tcp", Port: 85},
			{Address: netip.IPv6Loopback(), Protocol: "tcp", Port: 30080},
			{Address: netip.IPv6Loopback(), Protocol: "tcp", Port: 85},
		}, nil
	}
	want := []string{
		"port 443/TCP is not served at 2001:db8::2: the HTTP router is using it",
		"port 80/TCP is not served at 2001:db8::2: another process on this node is using it",
		"port 85/TCP is not served at ::1: another process on this node is using it",
	}
	if got := strings.Split(fmt.Sprint(e.checkConflicts(n)), "; "); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
