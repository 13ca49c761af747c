package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// splitByFamily returns the peers whose address has the family of this node's, and an error that names the others.
// There is no route to those without WireGuard, so a probe would only blame a firewall.
func splitByFamily(n *nodeproto.Network, node string, peers []peer) (sameFamily []peer, err error) {
	own, err := netip.ParseAddr(n.Peers[node].Address)
	if err != nil || n.Settings.IsEncrypted() {
		return peers, nil
	}
	var others []string
	for _, p := range peers {
		if p.address.Is4() == own.Is4() {
			sameFamily = append(sameFamily, p)
		} else {
			others = append(others, fmt.Sprintf("%s at %s", p.name, p.address))
		}
	}
	if len(others) == 0 {
		return peers, nil
	}
	slices.Sort(others)
	return sameFamily, fmt.Errorf("cannot reach Pods on %s from %s, because one address is IPv4 and the other IPv6: "+
		"set spec.network.encryption: wireguard in mainstay.yaml, which relays through a node that has both, "+
		"or use --node-ip to give all nodes addresses of one family",
		strings.Join(others[:min(len(others), maxPeersInMessage)], ", "), own)
}
