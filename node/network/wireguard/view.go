package wireguard

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
)

const (
	// overhead is what WireGuard adds to a packet: IPv6 40, UDP 8, and 32 bytes of its own.
	overhead   = 80
	maxLinkMTU = 1500
	minLinkMTU = 1000
	// routedPathMTU fits paths through PPPoE, mobile networks and other tunnels, which often lose ICMP and fragments.
	routedPathMTU = 1280 + overhead
)

// view is what the tunnels need of the cluster's network. It is immutable.
type view struct {
	self    string
	mesh    encryption.Mesh
	isAlone bool           // the cluster has no other node
	peers   []peer         // the other nodes that have a device, sorted by name
	cluster []netip.Prefix // see clusterRanges

	unreachable map[string]bool // as in nodeproto.Network
	lastContact time.Time
}

// peer is another node.
type peer struct {
	encryption.Member
	name   string
	key    wgtypes.Key
	ranges []netip.Prefix // its Pods, and its own address
}

func newView(self string, n *nodeproto.Network) *view {
	_, isListed := n.Peers[self] // a new node may hear of the others first
	v := &view{self: self, isAlone: isListed && len(n.Peers) == 1, cluster: clusterRanges(n)}
	members := map[string]encryption.Member{}
	addresses := NodeAddresses(n)
	seen := map[wgtypes.Key]bool{}
	for _, name := range slices.Sorted(maps.Keys(n.Peers)) {
		member := encryption.Member{Status: n.Peers[name].WireGuard, Down: n.Peers[name].Down}
		members[name] = member
		if name == self || !member.HasKey() || member.Port == 0 {
			continue
		}
		key, keyErr := wgtypes.ParseKey(member.PublicKey)
		pods, podsErr := netip.ParsePrefix(n.Peers[name].PodCIDR)
		if keyErr != nil || podsErr != nil || seen[key] {
			continue
		}
		seen[key] = true
		ranges := []netip.Prefix{pods.Masked()}
		if address, ok := addresses[name]; ok {
			ranges = append(ranges, netip.PrefixFrom(address, address.BitLen()))
		}
		v.peers = append(v.peers, peer{member, name, key, ranges})
	}
	v.mesh = encryption.NewMesh(members)
	return v
}

// NodeAddresses returns the nodes' own addresses that the tunnels can route, by node. It omits an address that two
// nodes have, as in two home networks. A node that is down yields its address, since it may have been replaced.
func NodeAddresses(n *nodeproto.Network) map[string]netip.Addr {
	claims := map[string][]nodeproto.Peer{}
	for _, p := range n.Peers {
		claims[p.Address] = append(claims[p.Address], p)
	}
	cluster := clusterRanges(n)
	addresses := map[string]netip.Addr{}
	for text, peers := range claims {
		if len(peers) > 1 {
			peers = slices.DeleteFunc(peers, func(p nodeproto.Peer) bool { return p.Down })
		}
		address, _ := netip.ParseAddr(text)
		if len(peers) == 1 && address.Is4() && !contains(cluster, address) {
			addresses[peers[0].Name] = address
		}
	}
	return addresses
}

// clusterRanges returns the ranges of Pods and of Services.
func clusterRanges(n *nodeproto.Network) (ranges []netip.Prefix) {
	for _, text := range []string{n.Ranges.Pods, n.Ranges.Services} {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			ranges = append(ranges, prefix)
		}
	}
	return ranges
}

func contains(ranges []netip.Prefix, address netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(address) })
}

// publishedKey returns this node's public key as other nodes know it, or "".
func (v *view) publishedKey() string {
	if own := v.mesh.Member(v.self); own.HasKey() {
		return own.PublicKey
	}
	return ""
}

// mtu returns the MTU of the device. It fits the smallest link of any node, since that one may be a relay.
func (v *view) mtu(local localAddresses) int {
	smallest := cmp.Or(local.mtu, maxLinkMTU)
	for _, p := range v.peers {
		smallest = min(smallest, cmp.Or(p.MTU, maxLinkMTU))
		isNeighbour := len(p.Addresses) > 0 && contains(local.subnets, p.Addresses[0])
		if p.BehindNAT || !isNeighbour {
			smallest = min(smallest, routedPathMTU)
		}
	}
	return min(max(smallest, minLinkMTU), maxLinkMTU) - overhead
}

// allowedRanges returns the ranges that are sent to each peer, and accepted from it. They follow from what the nodes
// have reported, so that both ends of a path agree. works is false for a peer that is known to be dead.
func (v *view) allowedRanges(works func(peer string) bool) map[string][]netip.Prefix {
	allowed := map[string][]netip.Prefix{}
	for _, p := range v.peers {
		via := v.nextHop(p.name, works)
		allowed[via] = append(allowed[via], p.ranges...)
	}
	return allowed
}

// nextHop returns the peer that gets the packets for a node: that node itself, or a relay.
func (v *view) nextHop(node string, works func(peer string) bool) string {
	if v.mesh.IsDirect(v.self, node) {
		return node
	}
	for relay := range v.mesh.Relays(v.self, node) {
		// Pings notice a dead relay even if the server was on it.
		if !v.unreachable[relay] && works(relay) {
			return relay
		}
	}
	return node
}

// endpoints returns where a peer may be reached from a host, the most likely first.
func (v *view) endpoints(p peer, local localAddresses) []netip.AddrPort {
	var nearby, others []netip.AddrPort
	for _, address := range p.Addresses {
		endpoint := netip.AddrPortFrom(address, p.Port)
		switch {
		case !local.canSendTo(address) || contains(v.cluster, address):
		case contains(local.subnets, address):
			nearby = append(nearby, endpoint)
		default:
			others = append(others, endpoint)
		}
	}
	return append(nearby, others...)
}
