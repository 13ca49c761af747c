//go:build integration

package podnet

import (
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// startDroppingEngine starts an engine on a host that does not forward yet. The engine turns forwarding on, but drops
// all packets that are not for its own networks.
func startDroppingEngine(t *testing.T) {
	t.Helper()
	check(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("0"), 0))
	testhost.Local(t)
	out, err := exec.Command("iptables", "-S", "FORWARD").Output()
	if err != nil || !strings.Contains(string(out), "-P FORWARD DROP") {
		t.Fatalf("the engine does not drop forwarded packets, so this test proves nothing (%v):\n%s", err, out)
	}
}

// All traffic passes the firewall of a real Docker Engine.
func TestTraffic(t *testing.T) {
	startDroppingEngine(t)
	switched := testhost.NewNetwork(t)
	outside := switched.BareHost(t)
	host := switched.Gateway().String()

	n := open(t, "traffic")
	web, webIP := attachSandbox(t, n, "web", HostPort{HostPort: 8080, Port: 80, Protocol: corev1.ProtocolTCP},
		HostPort{HostIP: switched.Gateway(), HostPort: 8081, Port: 80})
	client, clientIP := attachSandbox(t, n, "client")
	serve(t, web.ns, ":80")
	serve(t, "", ":9000")
	serve(t, outside.NetNS, ":9002")
	outside.Run(t, "ip", "route", "add", podRange.String(), "via", host)

	for name, tc := range map[string]struct {
		from, to, want string // want is the source the server sees; "" if it must not be reached
	}{
		"host to Pod":                     {"", webIP.String() + ":80", gateway(podRange).String()},
		"Pod to Pod":                      {client.ns, webIP.String() + ":80", clientIP.String()},
		"Pod to itself":                   {web.ns, webIP.String() + ":80", webIP.String()},
		"Pod to its loopback":             {web.ns, "127.0.0.1:80", "127.0.0.1"},
		"Pod to host":                     {client.ns, host + ":9000", clientIP.String()},
		"Pod outwards":                    {client.ns, outside.IP.String() + ":9002", host},
		"outside to Pod, with a route":    {outside.NetNS, webIP.String() + ":80", ""},
		"outside to host port":            {outside.NetNS, host + ":8080", outside.IP.String()},
		"outside to host port of one IP":  {outside.NetNS, host + ":8081", outside.IP.String()},
		"host to host port":               {"", host + ":8080", host},
		"host to host port by loopback":   {"", "127.0.0.1:8080", gateway(podRange).String()},
		"host port of one IP by another":  {"", "127.0.0.1:8081", ""},
		"Pod to host port":                {client.ns, host + ":8080", clientIP.String()},
		"Pod to its own host port":        {web.ns, host + ":8080", gateway(podRange).String()},
		"Pod to host port by the gateway": {client.ns, gateway(podRange).String() + ":8080", clientIP.String()},
	} {
		t.Run(name, func(t *testing.T) {
			if got := sourceSeenWithin(t, timeoutFor(tc.want), tc.from, tc.to); got != tc.want {
				t.Errorf("the server sees %q, want %q", got, tc.want)
			}
		})
	}
}

// Root in a Pod can send packets for 127.0.0.1 through the Pod's link.
func TestPodsCannotReachTheHostsLoopback(t *testing.T) {
	n := open(t, "loopback")
	evil, _ := attachSandbox(t, n, "evil")
	serve(t, "", "127.0.0.1:9001")
	for _, command := range []string{
		"sysctl -w net.ipv4.conf.eth0.route_localnet=1",
		"ip addr del 127.0.0.1/8 dev lo",
		"ip route add 127.0.0.1 dev eth0 onlink via " + gateway(podRange).String(),
	} {
		run(t, "nsenter --net="+evil.ns+" "+command)
	}
	if sourceSeenWithin(t, noReplyTimeout, evil.ns, "127.0.0.1:9001") != "" {
		t.Error("the Pod reached the host's loopback")
	}
	// Without the rule the Pod must succeed, or this test would prove nothing.
	run(t, "nft flush chain ip "+n.Name()+" protect")
	if sourceSeenBy(t, evil.ns, "127.0.0.1:9001") == "" {
		t.Error("the Pod does not reach the loopback without the rule either")
	}
}

// A host on the same link can send packets for 127.0.0.1 to this one.
func TestHostPortOnLoopbackIsPrivate(t *testing.T) {
	l := newLab(t)
	a, neighbour := l.host(t, 1), l.host(t, 1)
	web, _ := a.attachSandbox(t, "web", HostPort{HostIP: netip.MustParseAddr("127.0.0.1"), HostPort: 8080, Port: 80})
	serve(t, web.ns, ":80")
	neighbour.run(t, "sysctl -w net.ipv4.conf.eth0.route_localnet=1")
	neighbour.run(t, "ip addr del 127.0.0.1/8 dev lo")
	neighbour.run(t, "ip route add 127.0.0.1 via "+a.self.Address.String())
	if sourceSeenBy(t, a.ns, "127.0.0.1:8080") == "" {
		t.Error("the host does not reach its own port")
	}
	if sourceSeenWithin(t, noReplyTimeout, neighbour.ns, "127.0.0.1:8080") != "" {
		t.Error("the neighbour reached the port")
	}
}
