package firewall

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestNodesOfTheOtherFamilyAreReported(t *testing.T) {
	ipv4 := peer{name: "four", address: netip.MustParseAddr("192.0.2.2")}
	ipv6 := peer{name: "six", address: netip.MustParseAddr("2001:db8::3")}
	n := nodeproto.NewNetwork()
	n.Peers["self"] = nodeproto.Peer{Address: "2001:db8::1"}

	probed, err := splitByFamily(n, "self", []peer{ipv4, ipv6})
	if !slices.Equal(probed, []peer{ipv6}) || err == nil {
		t.Fatalf("probes %v and reports %v, want only the IPv6 node and an error", probed, err)
	}
	for _, want := range []string{"four at 192.0.2.2", "spec.network.encryption: wireguard"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q lacks %q", err, want)
		}
	}
	n.Settings.Encryption = object.EncryptionWireGuard
	if probed, err := splitByFamily(n, "self", []peer{ipv4, ipv6}); len(probed) != 2 || err != nil {
		t.Errorf("with WireGuard: probes %v and reports %v, want both nodes and no error", probed, err)
	}
}
