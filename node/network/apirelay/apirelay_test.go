package apirelay

import (
	"context"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// network returns a network with one node, "n", and these endpoints of the API. The node's gateway is 127.0.7.1.
func network(nodeAddress string, endpoints ...string) *nodeproto.Network {
	n := nodeproto.NewNetwork()
	n.Ranges.Pods = "10.244.0.0/16"
	n.Peers["n"] = nodeproto.Peer{Name: "n", PodCIDR: "127.0.7.0/24", Address: nodeAddress}
	n.Slices[apiService] = map[string]*discoveryv1.EndpointSlice{}
	for _, endpoint := range endpoints {
		n.Slices[apiService][endpoint] = sliceFor(netip.MustParseAddrPort(endpoint))
	}
	return n
}

func TestRelayIsUsedOnlyForIPv6(t *testing.T) {
	const node4, node6 = "192.0.2.9", "2001:db8::9"
	const server4, server6 = "192.0.2.1:7443", "[2001:db8::1]:7443"
	config := Config{Node: "n", Servers: []string{"https://s1:7443/"}}
	for name, tc := range map[string]struct {
		network *nodeproto.Network
		want    []string
	}{
		"IPv4":                        {network(node4, server4), nil},
		"IPv6":                        {network(node6, server6), []string{server6}},
		"IPv4 node, IPv6 server":      {network(node4, server6), []string{server6}},
		"IPv4 node, servers of both":  {network(node4, server4, server6), nil},
		"IPv6 node, servers of both":  {network(node6, server4, server6), []string{server6}},
		"IPv6 node, IPv4 server":      {network(node6, server4), []string{"s1:7443"}},
		"a server at the Pod gateway": {network(node6, "10.244.0.1:7443"), nil},
		"no server":                   {network(node6), nil},
	} {
		if got := config.relayTargets(tc.network); !slices.Equal(got, tc.want) {
			t.Errorf("%s: relays to %v, want %v", name, got, tc.want)
		}
	}
}

func TestRelayServesOnlyItsPods(t *testing.T) {
	down := netip.AddrPortFrom(netip.IPv6Loopback(), testport.Reserve(t).Port()).String()
	relay := New(Config{Node: "n"})
	var running sync.WaitGroup
	running.Go(func() { _ = relay.Run(t.Context()) })
	t.Cleanup(running.Wait)
	var routed []netip.AddrPort
	apply := relay.Redirect(func(_ context.Context, n *nodeproto.Network, _ nodeproto.NetworkChange) error {
		routed = apiEndpoints(n)
		return nil
	})
	n := network("2001:db8::9", greet(t), down)
	for _, change := range []nodeproto.NetworkChange{{Full: true}, {}} {
		if err := apply(t.Context(), n, change); err != nil || len(routed) != 1 || !routed[0].Addr().Is4() {
			t.Fatalf("the Service leads to %v (%v), want the relay", routed, err)
		}
	}
	for range 10 { // servers are tried in random order
		if got := read(t, "127.0.7.2", routed[0]); got != "hello" {
			t.Fatalf("a Pod read %q", got)
		}
	}
	if got := read(t, "127.0.8.2", routed[0]); got != "" {
		t.Errorf("a client outside the node's Pod range read %q", got)
	}
}

// greet starts a server on IPv6 that writes "hello", and returns its address.
func greet(t *testing.T) string {
	listener, err := net.Listen("tcp6", "[::1]:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _ = io.WriteString(conn, "hello")
			conn.Close()
		}
	}()
	return listener.Addr().String()
}

func read(t *testing.T, from string, to netip.AddrPort) string {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	conn, err := dialer.DialContext(t.Context(), "tcp4", to.String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	text, _ := io.ReadAll(conn)
	return string(text)
}
