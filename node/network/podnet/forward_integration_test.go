//go:build integration

package podnet

import (
	"net"
	"net/netip"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// dropForwarded makes the host drop forwarded packets, as a Docker Engine does.
func (m *labHost) dropForwarded(t *testing.T) {
	t.Helper()
	for _, command := range []string{
		"iptables -N DOCKER-USER",
		"iptables -A DOCKER-USER -j RETURN",
		"iptables -A FORWARD -j DOCKER-USER",
		"iptables -P FORWARD DROP",
	} {
		m.run(t, command)
	}
	check(t, m.sync())
}

// A host that drops all other forwarded packets still sends connections to a Service on to Pods of other hosts, through
// the link they came in by. The test makes its own table in place of node/network/servicenat's.
func TestServicesAreForwardedToOtherHosts(t *testing.T) {
	l, a, b, c := threeHosts(t)
	podA, ipA := a.attachSandbox(t, "a")
	podB, ipB := b.attachSandbox(t, "b")
	podC, ipC := c.attachSandbox(t, "c")
	for _, s := range []sandbox{podB, podC} {
		serve(t, s.ns, ":80")
	}
	for _, m := range []*labHost{a, b, c} {
		m.dropForwarded(t)
	}
	for _, command := range []string{
		"add table ip service",
		"add chain ip service in { type nat hook prerouting priority dstnat ; }",
		"add chain ip service out { type nat hook postrouting priority srcnat ; }",
		"add rule ip service in tcp dport 30001 ct mark set ct mark or 0x4000 dnat to " + ipB.String() + ":80",
		"add rule ip service in tcp dport 30002 ct mark set ct mark or 0x4000 dnat to " + ipC.String() + ":80",
		"add rule ip service in tcp dport 30003 dnat to " + ipB.String() + ":80",
		"add rule ip service out ct mark and 0x4000 == 0x4000 iifname eth0 masquerade",
	} {
		a.run(t, "nft "+command)
	}
	node := a.self.Address.String()
	for name, tc := range map[string]struct{ from, to, want string }{
		"from outside to a Pod of the subnet":       {l.ns, node + ":30001", node},
		"from outside to a Pod behind the tunnel":   {l.ns, node + ":30002", gateway(a.self.Pods).String()},
		"not translated by a Service":               {l.ns, node + ":30003", ""},
		"from a Pod to a Pod of the subnet":         {podA.ns, node + ":30001", ipA.String()},
		"from a Pod to a Pod behind the tunnel":     {podA.ns, node + ":30002", ipA.String()},
		"without a Service, between Pods":           {podA.ns, ipB.String() + ":80", ipA.String()},
		"without a Service, from another node":      {b.ns, ipC.String() + ":80", gateway(b.self.Pods).String()},
		"without a Service, through the other host": {l.ns, "10.9.1.2:30001", ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got := sourceSeenWithin(t, timeoutFor(tc.want), tc.from, tc.to); got != tc.want {
				t.Errorf("the server sees %q, want %q", got, tc.want)
			}
		})
	}
}

// A client that keeps sending from one port always reaches the Pod that has the host port now, even if for a while no
// Pod had it.
func TestHostPortUDPFollowsNewPod(t *testing.T) {
	l := newLab(t)
	a := l.host(t, 1)
	port := HostPort{HostPort: 5300, Port: 53, Protocol: corev1.ProtocolUDP}
	conn := dial(t, l.ns, "udp4", netip.AddrPortFrom(a.self.Address, port.HostPort).String())
	answer := func(want string) string { return queryUDP(t, timeoutFor(want), conn) }
	if got := answer(""); got != "" {
		t.Errorf("%q answers before any Pod has the port", got)
	}
	for name, leave := range map[string]func(sandbox){ // each Pod in turn takes the port and gives it up
		"unplugged": func(sandbox) { check(t, a.Detach(t.Context(), "unplugged")) },
		"dies": func(s sandbox) {
			s.kill()
			waitForLinkGone(t, a.Network, "dies")
			check(t, a.Network.Sync(t.Context(), nil))
		},
		"stays": func(sandbox) {},
	} {
		in(t, a.ns, func() { check(t, a.Detach(t.Context(), "stays")) })
		s := newSandbox(t)
		server := nameServer(t, s, name)
		in(t, a.ns, func() {
			_, err := a.Attach(t.Context(), Sandbox{Key: name, NetNS: s.ns, HostPorts: []HostPort{port}})
			check(t, err)
		})
		if got := answer(name); got != name {
			t.Errorf("%q answers, want %s", got, name)
		}
		if name != "stays" {
			server.Close() // an open socket would keep the namespace alive
		}
		in(t, a.ns, func() { leave(s) })
		if name == "stays" {
			continue
		}
		if got := answer(""); got != "" {
			t.Errorf("%q still answers after its Pod is gone", got)
		}
	}
}

// queryUDP returns the answer, or "" if there is none.
func queryUDP(t *testing.T, patience time.Duration, conn net.Conn) string {
	t.Helper()
	buffer := make([]byte, 100)
	conn.Write([]byte("?"))
	conn.SetReadDeadline(time.Now().Add(patience))
	n, err := conn.Read(buffer)
	t.Logf("read: %v", err)
	return string(buffer[:n])
}

// nameServer replies to datagrams to port 53 with a name.
func nameServer(t *testing.T, s sandbox, name string) net.PacketConn {
	t.Helper()
	var packets net.PacketConn
	in(t, s.ns, func() {
		var err error
		packets, err = net.ListenPacket("udp4", ":53")
		check(t, err)
	})
	t.Cleanup(func() { packets.Close() })
	go func() {
		buffer := make([]byte, 100)
		for _, from, err := packets.ReadFrom(buffer); err == nil; _, from, err = packets.ReadFrom(buffer) {
			packets.WriteTo([]byte(name), from)
		}
	}()
	return packets
}
