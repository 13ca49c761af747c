//go:build integration

package podnet

import (
	"fmt"
	"net/netip"
	"syscall"
	"testing"
)

// addIPv6 gives a host an IPv6 address and a default route by the lab's router, and returns the address.
func (l *lab) addIPv6(t testing.TB, m *labHost) netip.Addr {
	t.Helper()
	ipv4 := m.self.Address.As4()
	address := netip.MustParseAddr(fmt.Sprintf("2001:db8:%d::%d", ipv4[2], ipv4[3]))
	router := fmt.Sprintf("2001:db8:%d::254", ipv4[2])
	l.run(t, "sysctl -qw net.ipv6.conf.all.forwarding=1")
	l.run(t, fmt.Sprintf("ip addr replace %s/64 dev lan%d nodad", router, ipv4[2]))
	m.run(t, "ip addr add "+address.String()+"/64 dev eth0 nodad")
	m.run(t, "ip -6 route add default via "+router)
	return address
}

// ipv6Host adds a host that has only IPv6.
func (l *lab) ipv6Host(t testing.TB, lan int) *labHost {
	t.Helper()
	m := l.host(t, lan)
	m.self.Address = l.addIPv6(t, m)
	m.run(t, "ip -4 addr flush dev eth0")
	return m
}

// Pods on IPv6 nodes reach each other, also beside IPv4 nodes, to which there is no route.
func TestTunnelConnectsIPv6Nodes(t *testing.T) {
	l := newLab(t)
	a, neighbour, distant := l.ipv6Host(t, 1), l.ipv6Host(t, 1), l.ipv6Host(t, 2)
	ipv4, otherIPv4 := l.host(t, 1), l.host(t, 2)
	all := []*labHost{a, neighbour, distant, ipv4, otherIPv4}
	for _, m := range all {
		check(t, m.setPeers(all...))
		check(t, m.sync())
	}
	for i, pair := range [][2]*labHost{{a, neighbour}, {a, distant}, {ipv4, otherIPv4}} {
		client, clientIP := pair[0].attachSandbox(t, fmt.Sprint("client", i))
		server, serverIP := pair[1].attachSandbox(t, "server")
		serve(t, server.ns, ":80")
		if got := sourceSeenBy(t, client.ns, serverIP.String()+":80"); got != clientIP.String() {
			t.Errorf("a Pod on %s is seen as %q, want %s", pair[0].self.Name, got, clientIP)
		}
		if sourceSeenBy(t, pair[0].ns, serverIP.String()+":80") == "" {
			t.Errorf("%s does not reach a Pod on %s", pair[0].self.Name, pair[1].self.Name)
		}
	}
}

func TestIPv6TunnelCarriesLargePackets(t *testing.T) {
	l := newLab(t)
	a, b := l.ipv6Host(t, 1), l.ipv6Host(t, 2)
	check(t, a.setPeers(a, b))
	check(t, b.setPeers(a, b))
	client, _ := a.attachSandbox(t, "client")
	server, serverIP := b.attachSandbox(t, "server")
	echo(t, server.ns)
	conn := dial(t, client.ns, "tcp4", serverIP.String()+":7")
	if got := option(t, conn, syscall.IPPROTO_TCP, syscall.TCP_MAXSEG); got > defaultMTU-tunnelOverheadV6-40 {
		t.Errorf("segments of %d bytes from the start, which do not fit", got)
	}
	roundTrip(t, conn, 1<<20)
	roundTrip(t, dial(t, client.ns, "udp4", serverIP.String()+":7"), 8000)
}

func TestTunnelFollowsTheNodesFamily(t *testing.T) {
	l := newLab(t)
	a, b := l.host(t, 1), l.host(t, 2)
	check(t, a.setPeers(a, b))
	a.self.Address, b.self.Address = l.addIPv6(t, a), l.addIPv6(t, b)
	check(t, a.setPeers(a, b))
	check(t, b.setPeers(a, b))
	server, serverIP := b.attachSandbox(t, "server")
	serve(t, server.ns, ":80")
	if sourceSeenBy(t, a.ns, serverIP.String()+":80") == "" {
		t.Error("the tunnel does not work after the nodes have switched to IPv6")
	}
}
