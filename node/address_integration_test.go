//go:build integration

package node

import (
	"strings"
	"testing"

	"github.com/vishvananda/netns"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestHostIPPrefersIPv4AndStableAddresses(t *testing.T) {
	network := testhost.NewNetwork(t)
	h := network.BareHost(t)
	ns, err := netns.GetFromPath(h.NetNS)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	for _, step := range []struct{ command, want string }{
		{"sysctl -qw net.ipv6.conf.eth0.use_tempaddr=2 net.ipv6.conf.eth0.accept_dad=0", "127.0.0.1"},
		{"ip addr add fe80::7/64 dev eth0 nodad", "127.0.0.1"},
		{"ip -6 route add default via fe80::1 dev eth0", "127.0.0.1"},
		{"ip addr add fd07::7/64 dev eth0 nodad mngtmpaddr", "fd07::7"}, // the kernel adds a temporary address
		{"ip route add default via " + network.Gateway().String(), h.IP.String()},
	} {
		words := strings.Fields(step.command)
		h.Run(t, words[0], words[1:]...)
		testhost.InNetNS(t, ns, func() {
			if got := HostIP().String(); got != step.want {
				t.Errorf("after `%s`: got %s, want %s", step.command, got, step.want)
			}
		})
	}
}
