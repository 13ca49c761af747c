package wireguard

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
)

// sessions holds a session for each peer, by name. Its methods decide; they touch nothing else.
type sessions map[string]*session

// reconcile observes the device's peers, and returns the changes that they need. It omits peers that need none.
func (all sessions) reconcile(
	v *view, local localAddresses, present []wgtypes.Peer, now time.Time,
) []wgtypes.PeerConfig {
	byKey := map[wgtypes.Key]wgtypes.Peer{}
	for _, state := range present {
		byKey[state.PublicKey] = state
	}
	rotated := all.observe(v, byKey, now)
	allowed := v.allowedRanges(func(name string) bool { return all[name] != nil && !all[name].isDead })
	var changes []wgtypes.PeerConfig
	for _, p := range v.peers {
		state, exists := byKey[p.key]
		delete(byKey, p.key)
		change := changeOf(p.key, state, allowed[p.name])
		if endpoint := all[p.name].nextEndpoint(v.endpoints(p, local), now); endpoint.IsValid() {
			change.Endpoint = net.UDPAddrFromAddrPort(endpoint)
		}
		if endpoint := rotated[p.name]; endpoint != nil {
			change.Endpoint = endpoint // a node behind NAT may have no other
		}
		if !exists || change.Endpoint != nil || change.ReplaceAllowedIPs || change.PersistentKeepaliveInterval != nil {
			changes = append(changes, change)
		}
	}
	for key := range byKey {
		changes = append(changes, wgtypes.PeerConfig{PublicKey: key, Remove: true})
	}
	return changes
}

// observe updates all sessions. It returns the working endpoints of the peers whose keys have changed.
func (all sessions) observe(v *view, byKey map[wgtypes.Key]wgtypes.Peer, now time.Time) map[string]*net.UDPAddr {
	rotated := map[string]*net.UDPAddr{}
	gone := maps.Clone(all)
	for _, p := range v.peers {
		delete(gone, p.name)
		s := all[p.name]
		if s == nil {
			s = &session{}
			all[p.name] = s
		}
		if s.key != p.key && s.works {
			rotated[p.name] = byKey[s.key].Endpoint
		}
		s.observe(p, byKey[p.key], now)
	}
	for name := range gone {
		delete(all, name)
	}
	return rotated
}

// changeOf returns the change that gives a peer its ranges and its keepalive.
func changeOf(key wgtypes.Key, state wgtypes.Peer, ranges []netip.Prefix) wgtypes.PeerConfig {
	change := wgtypes.PeerConfig{PublicKey: key}
	if state.PersistentKeepaliveInterval != keepalive {
		change.PersistentKeepaliveInterval = new(keepalive)
	}
	var present []netip.Prefix
	for _, ipNet := range state.AllowedIPs {
		prefix, _ := prefixOf(ipNet)
		present = append(present, prefix)
	}
	slices.SortFunc(present, netip.Prefix.Compare)
	slices.SortFunc(ranges, netip.Prefix.Compare)
	if slices.Equal(present, ranges) {
		return change
	}
	change.ReplaceAllowedIPs = true
	for _, p := range ranges {
		mask := net.CIDRMask(p.Bits(), p.Addr().BitLen())
		change.AllowedIPs = append(change.AllowedIPs, net.IPNet{IP: p.Addr().AsSlice(), Mask: mask})
	}
	return change
}

// noHandshake returns the peers to report as lacking a tunnel. Those that are down, or still have time, keep their
// place in the previous report: a node whose agent is down keeps the paths that followed from that.
func (all sessions) noHandshake(v *view, previous *encryption.Status, now time.Time) (names []string) {
	// The other end of a relayed path must learn that a relay is of no use to this one, even if that relay is down.
	usesRelay := slices.ContainsFunc(v.peers, func(p peer) bool { return !p.Down && !v.mesh.IsDirect(v.self, p.name) })
	for _, p := range v.peers {
		s := all[p.name]
		keepsPlace := previous.Lacks(p.name) && (p.Down || !s.works)
		isLostRelay := usesRelay && p.Down && s.isOverdue(now)
		if keepsPlace || isLostRelay || s.hasFailed(now) {
			names = append(names, p.name)
		}
	}
	return names
}

// areKnown reports whether each peer that is up has either had a handshake, or enough time for one.
func (all sessions) areKnown(v *view, now time.Time) bool {
	return !slices.ContainsFunc(v.peers, func(p peer) bool {
		return !p.Down && !all[p.name].works && !all[p.name].hasFailed(now)
	})
}

// wouldLosePeer reports whether a tunnel works to a node whose agent is down. That node would not learn a new key.
func (all sessions) wouldLosePeer(v *view) bool {
	return slices.ContainsFunc(v.peers, func(p peer) bool {
		s := all[p.name]
		return p.Down && (s == nil || s.works)
	})
}

// isCutOff reports whether there are peers that are up, and all of them have failed.
func (all sessions) isCutOff(v *view, now time.Time) bool {
	isUp := func(p peer) bool { return !p.Down }
	mayWork := func(p peer) bool { return !p.Down && !all[p.name].hasFailed(now) }
	return slices.ContainsFunc(v.peers, isUp) && !slices.ContainsFunc(v.peers, mayWork)
}
