package podnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
)

// Peer is a node of the cluster.
type Peer struct {
	Name    string
	Pods    netip.Prefix // the range of its Pods
	Address netip.Addr   // its own address
}

// SetPeers makes the Pods of these nodes reachable, and removes the routes to nodes that are not listed any more. This
// node must be among the peers; it is the one with this network's range, or else the one with an address of this host.
// Peers without a range or an address are skipped. The error names the peers that were not routed. It is an
// *OverlapError if the host uses addresses of a peer's range for something else. Sync repairs the routes later.
func (n *Network) SetPeers(ctx context.Context, peers []Peer) error {
	n.peersMu.Lock()
	defer n.peersMu.Unlock()
	n.known = true
	n.peers = slices.Clone(peers)
	return n.applyPeers(ctx)
}

// repairPeers repeats the last SetPeers, if there was one.
func (n *Network) repairPeers(ctx context.Context) error {
	n.peersMu.Lock()
	defer n.peersMu.Unlock()
	if !n.known {
		return nil
	}
	return n.applyPeers(ctx)
}

// path is the way to a peer's Pods.
type path struct {
	Peer
	link int // the link on which the node is a neighbour, or 0 for the tunnel
}

// paths is the result of plan.
type paths struct {
	self Peer // this node; zero if it is not among the peers
	open []path
}

// plan decides how to reach each peer. own is this node's range. Peers whose ranges overlap something are left out and
// named by the error. But a range that is already routed stays, so that later changes to the host cannot cut off
// running Pods.
func plan(own netip.Prefix, peers []Peer, around host, routed map[netip.Prefix]netlink.Route) (paths, error) {
	var errs []error
	p := paths{self: selfAmong(own, peers, around)}
	sorted := slices.SortedFunc(slices.Values(peers), func(a, b Peer) int { return cmp.Compare(a.Name, b.Name) })
	for _, peer := range sorted {
		peer.Pods = peer.Pods.Masked()
		if peer.Name == p.self.Name || !peer.Pods.IsValid() || !peer.Address.IsValid() {
			continue
		}
		if err := refuse(own, p.open, peer); err != nil {
			errs = append(errs, err)
			continue
		}
		if err := around.overlap(peer.Name, peer.Pods); err != nil {
			errs = append(errs, err)
			if _, already := routed[peer.Pods]; !already {
				continue
			}
		}
		p.open = append(p.open, path{Peer: peer, link: around.neighbourOn(peer.Address)})
	}
	return p, errors.Join(errs...)
}

// selfAmong finds this node among the peers, by its range or else by its address.
func selfAmong(own netip.Prefix, peers []Peer, around host) (self Peer) {
	for _, peer := range peers {
		if peer.Pods == own {
			return peer
		}
		if around.holds(peer.Address) {
			self = peer
		}
	}
	return self
}

// refuse returns an error if a peer's range overlaps this node's own or that of an earlier peer.
func refuse(own netip.Prefix, open []path, peer Peer) error {
	if own.Overlaps(peer.Pods) {
		return fmt.Errorf("the Pod range %s of node %s overlaps %s, this node's own", peer.Pods, peer.Name, own)
	}
	for _, other := range open {
		if other.Pods.Overlaps(peer.Pods) {
			return fmt.Errorf("the Pod range %s of node %s overlaps %s of node %s",
				peer.Pods, peer.Name, other.Pods, other.Name)
		}
	}
	return nil
}

// neighbours returns the addresses of the peers that are reached without the tunnel. They have a route back to this
// node's Pods, so packets to them need no masquerading.
func (p paths) neighbours() map[netip.Addr]bool {
	addresses := map[netip.Addr]bool{}
	for _, path := range p.open {
		if path.link != 0 && path.Address.Is4() {
			addresses[path.Address] = true
		}
	}
	return addresses
}

// tunnelled returns the peers behind the tunnel.
func (p paths) tunnelled() []Peer {
	var peers []Peer
	for _, path := range p.open {
		if path.link == 0 {
			peers = append(peers, path.Peer)
		}
	}
	return peers
}

// applyPeers updates routes and tunnel. It adds what is new before it removes what is stale.
func (n *Network) applyPeers(ctx context.Context) error {
	if !n.config.Pods.IsValid() {
		return errNoRange
	}
	around, err := n.scanHost()
	if err != nil {
		return err
	}
	routed, err := n.ownRoutes()
	if err != nil {
		return err
	}
	p, refused := plan(n.config.Pods, n.peers, around, routed)
	device, err := n.ensureTunnel(p, around)
	if err != nil {
		return errors.Join(refused, err)
	}
	errs := []error{refused, n.rules.exempt(ctx, p.neighbours())}
	if err := n.ensureRoutes(p, device, routed); err != nil {
		return errors.Join(append(errs, err)...)
	}
	return errors.Join(append(errs, n.trimTunnel(p, device))...)
}

// hop is the next hop of a route.
type hop struct {
	link   int
	via    netip.Addr
	onlink bool
}

// hop returns the next hop to the peer's Pods. tunnel is the index of the tunnel's device.
func (p path) hop(tunnel int) hop {
	if p.link != 0 {
		return hop{link: p.link, via: p.Address}
	}
	return hop{link: tunnel, via: gateway(p.Pods), onlink: true}
}

func hopOf(r netlink.Route) hop {
	h := hop{link: r.LinkIndex, onlink: r.Flags&int(netlink.FLAG_ONLINK) != 0}
	if via, ok := netip.AddrFromSlice(r.Gw); ok {
		h.via = via.Unmap()
	}
	return h
}

func (h hop) route(to netip.Prefix) netlink.Route {
	r := netlink.Route{Dst: ipNet(to), LinkIndex: h.link, Gw: h.via.AsSlice()}
	if h.onlink {
		r.Flags = int(netlink.FLAG_ONLINK)
	}
	return r
}

// ensureRoutes adds, changes and removes routes to other nodes' Pods. It replaces a changed route in one step, so that
// there is always one.
func (n *Network) ensureRoutes(p paths, tunnel int, present map[netip.Prefix]netlink.Route) error {
	var errs []error
	wanted := map[netip.Prefix]bool{}
	for _, path := range p.open {
		wanted[path.Pods] = true
		to := path.hop(tunnel)
		if route, ok := present[path.Pods]; ok && hopOf(route) == to && route.Type == syscall.RTN_UNICAST {
			continue
		}
		if err := n.handle.RouteReplace(n.mark(to.route(path.Pods))); err != nil {
			err = fmt.Errorf("route to the Pods of node %s, %s via %s: %w", path.Name, path.Pods, to.via, err)
			errs = append(errs, err)
		}
	}
	own := n.config.Pods.Masked()
	if route, ok := present[own]; ok && route.Type != syscall.RTN_UNREACHABLE { // the range was another node's before
		errs = append(errs, n.handle.RouteReplace(n.rangeEnd()))
	}
	for prefix, route := range present {
		isSandbox := route.Scope == netlink.SCOPE_LINK // such a route disappears with its link
		if wanted[prefix] || prefix == own || isSandbox {
			continue
		}
		errs = append(errs, n.removeRoute(prefix, route))
	}
	return errors.Join(errs...)
}
