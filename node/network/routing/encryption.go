package routing

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// missingPeerTTL is how long a node keeps its tunnel to one that a rebuilt server does not know. That leaves time to
// give each agent a new token.
const missingPeerTTL = time.Hour

// missingPeers returns the peers of an encrypted network that a full response lacks only because its store is new.
// Without them, their tunnels would end, and packets to their addresses would be sent in plain text.
func missingPeers(old *nodeproto.Network, resp *nodeproto.NetworkResponse, isNewStore bool) []nodeproto.Peer {
	if !resp.Full || !resp.Settings.IsEncrypted() || !old.IsEncrypted() {
		return nil
	}
	unlisted := maps.Clone(old.Peers)
	for _, p := range resp.Peers {
		delete(unlisted, p.Name)
	}
	var missing []nodeproto.Peer
	for _, p := range unlisted {
		if isNewStore && p.MissingSince.IsZero() {
			p.MissingSince = time.Now()
			p.Down = true
			p.Networks = ""
		}
		if !p.MissingSince.IsZero() {
			missing = append(missing, p)
		}
	}
	return missing
}

// dropMissingPeers removes the missing peers that have not returned in time, or whose range another node has now. It
// reports whether there were any.
func dropMissingPeers(n *nodeproto.Network, now time.Time) bool {
	var missing []nodeproto.Peer
	for _, p := range n.Peers {
		if !p.MissingSince.IsZero() {
			missing = append(missing, p)
		}
	}
	if len(missing) == 0 {
		return false
	}
	assigned := map[string]bool{}
	for _, p := range n.Peers {
		assigned[p.PodCIDR] = assigned[p.PodCIDR] || p.MissingSince.IsZero()
	}
	count := len(n.Peers)
	for _, p := range missing {
		if assigned[p.PodCIDR] || now.Sub(p.MissingSince) >= missingPeerTTL || !n.Settings.IsEncrypted() {
			delete(n.Peers, p.Name)
		}
	}
	return len(n.Peers) < count
}

// expirePeers drops the missing peers whose time is up, and returns the resulting change.
func (f *Follower) expirePeers() (change nodeproto.NetworkChange) {
	f.mu.Lock()
	change.Peers = dropMissingPeers(f.received, time.Now())
	f.mu.Unlock()
	if change.Peers {
		f.updateView(change)
		f.marker.set(f.unsaved)
	}
	return change
}

// withGateways returns the policies of an encrypted network, in which an ingress rule that admits a node's address
// admits its gateway too. That is the address by which Pods see a node in another subnet, such as its router.
func withGateways(n *nodeproto.Network) map[types.NamespacedName]*nodeproto.Policy {
	if !n.IsEncrypted() {
		return n.Policies
	}
	policies := maps.Clone(n.Policies)
	hasBlocks := func(rule nodeproto.PolicyRule) bool { return len(rule.Blocks) > 0 }
	for key, p := range n.Policies {
		if p.Ingress == nil || !slices.ContainsFunc(*p.Ingress, hasBlocks) {
			continue
		}
		rules := slices.Clone(*p.Ingress)
		for i, rule := range rules {
			rules[i].Addresses = slices.Concat(rule.Addresses, gatewaysIn(rule.Blocks, n.Peers))
			slices.Sort(rules[i].Addresses)
		}
		extended := *p
		extended.Ingress = &rules
		policies[key] = &extended
	}
	return policies
}

// gatewaysIn returns the gateways of the nodes whose addresses are in one of the blocks.
func gatewaysIn(blocks []nodeproto.PolicyBlock, peers map[string]nodeproto.Peer) (gateways []string) {
	for _, p := range peers {
		address, _ := netip.ParseAddr(p.Address)
		contains := func(cidr string) bool {
			prefix, err := netip.ParsePrefix(cidr)
			return err == nil && prefix.Contains(address)
		}
		admits := func(b nodeproto.PolicyBlock) bool {
			return contains(b.CIDR) && !slices.ContainsFunc(b.Except, contains)
		}
		pods, err := netip.ParsePrefix(p.PodCIDR)
		if err == nil && slices.ContainsFunc(blocks, admits) {
			gateways = append(gateways, pods.Addr().Next().String())
		}
	}
	return gateways
}
