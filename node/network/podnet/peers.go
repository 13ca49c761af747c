package podnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink"
)

// Peer is a node of the cluster.
type Peer struct {
	Name    string
	Pods    netip.Prefix // the node's Pod CIDR
	Address netip.Addr   // the node's InternalIP

	// Encrypted, if set for any peer, sends the traffic to all peers through the WireGuardDevice.
	Encrypted bool
	// SharesAddress means that the tunnel cannot route Address, because it is ambiguous.
	SharesAddress bool
	BehindNAT     bool // only encryption needs it
	// Endpoints are the ports at which Services reach Pods on the node's host network. Only encryption needs them.
	Endpoints []HostPort
}

// peerRouter routes packets to the Pods of other nodes. Safe for concurrent use.
type peerRouter struct {
	*kernel
	nat    *natTable
	tunnel vxlanTunnel

	mu         sync.Mutex // guards the fields below, and is held while routes are changed
	peersKnown bool       // setPeers was called; until then, routes from before a restart are left alone
	peers      []Peer
	encryption encryptedRouting
}

func (pr *peerRouter) setPeers(ctx context.Context, peers []Peer) error {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.peersKnown = true
	pr.peers = slices.Clone(peers)
	return pr.applyPeers(ctx)
}

// resyncPeers repeats the last SetPeers, if there was one.
func (pr *peerRouter) resyncPeers(ctx context.Context) error {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if !pr.peersKnown {
		return nil
	}
	return pr.applyPeers(ctx)
}

// cleanUp removes what encryption has added. The other routes go with their links.
func (pr *peerRouter) cleanUp(ctx context.Context) error {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	return pr.encryption.removeEncryption(ctx)
}

// peerRoute is the route to a peer's Pods.
type peerRoute struct {
	Peer
	link int // index of the link on which the node is directly reachable, or 0 for the tunnel
}

// routePlan is the result of planRoutes.
type routePlan struct {
	self      Peer // this node; zero if it is not among the peers
	routes    []peerRoute
	encrypted bool // see Peer.Encrypted
	// encryptedSource is the result of the function of that name, or zero without encryption.
	encryptedSource netip.Addr
	// subnet is the node's address with its length. Neighbours accept only that address, but its link may have several.
	subnet netip.Prefix
}

// planRoutes decides how to reach each peer. podCIDR is this node's range. Peers whose ranges overlap another range are
// skipped and named in the error. However, a range that is already routed keeps its route, so that later changes to the
// host cannot cut off running Pods.
func planRoutes(
	podCIDR netip.Prefix, peers []Peer, hostNets hostNetworks, routed map[netip.Prefix]netlink.Route,
) (routePlan, error) {
	var errs []error
	p := routePlan{self: findSelf(podCIDR, peers, hostNets)}
	p.encrypted = slices.ContainsFunc(peers, func(peer Peer) bool { return peer.Encrypted })
	p.subnet = hostNets.subnetOf(p.self.Address)
	if p.encrypted {
		p.encryptedSource = encryptedSource(podCIDR, p.self, hostNets)
	}
	sorted := slices.SortedFunc(slices.Values(peers), func(a, b Peer) int { return cmp.Compare(a.Name, b.Name) })
	for _, peer := range sorted {
		peer.Pods = peer.Pods.Masked()
		if peer.Name == p.self.Name || !peer.Pods.IsValid() || !peer.Address.IsValid() {
			continue
		}
		isOtherFamily := p.self.Address.IsValid() && peer.Address.Is4() != p.self.Address.Is4()
		if isOtherFamily && !p.encrypted {
			continue // node/network/firewall reports that there is no route between the IP families
		}
		if err := checkPeerOverlap(podCIDR, p.routes, peer); err != nil {
			errs = append(errs, err)
			continue
		}
		if err := hostNets.checkOverlap(peer.Name, peer.Pods); err != nil {
			errs = append(errs, err)
			if _, already := routed[peer.Pods]; !already {
				continue
			}
		}
		route := peerRoute{Peer: peer, link: hostNets.neighbourLink(peer.Address)}
		// The peer may be this host under an earlier name, or be in another home network.
		if p.encrypted && (p.encryptedSource != p.self.Address || hostNets.hasAddress(peer.Address)) {
			route.link = 0
		}
		p.routes = append(p.routes, route)
	}
	return p, errors.Join(errs...)
}

// findSelf finds this node among the peers, by its range or else by its address.
func findSelf(podCIDR netip.Prefix, peers []Peer, hostNets hostNetworks) (self Peer) {
	for _, peer := range peers {
		if peer.Pods == podCIDR {
			return peer
		}
		if hostNets.hasAddress(peer.Address) {
			self = peer
		}
	}
	return self
}

// checkPeerOverlap returns an error if a peer's Pod CIDR overlaps this node's Pod CIDR or an already planned route.
func checkPeerOverlap(podCIDR netip.Prefix, planned []peerRoute, peer Peer) error {
	if podCIDR.Overlaps(peer.Pods) {
		return fmt.Errorf("the Pod CIDR %s of node %s overlaps this node's Pod CIDR %s", peer.Pods, peer.Name, podCIDR)
	}
	for _, other := range planned {
		if other.Pods.Overlaps(peer.Pods) {
			return fmt.Errorf("the Pod CIDR %s of node %s overlaps %s of node %s",
				peer.Pods, peer.Name, other.Pods, other.Name)
		}
	}
	return nil
}

// tunnelled returns the peers behind the tunnel.
func (p routePlan) tunnelled() []Peer {
	var peers []Peer
	for _, route := range p.routes {
		if route.link == 0 {
			peers = append(peers, route.Peer)
		}
	}
	return peers
}

// applyPeers updates routes and tunnel. It adds new entries before it removes stale ones.
func (pr *peerRouter) applyPeers(ctx context.Context) error {
	if !pr.config.PodCIDR.IsValid() {
		return errNoPodCIDR
	}
	hostNets, err := pr.scanHost()
	if err != nil {
		return err
	}
	routed, err := pr.ownRoutes()
	if err != nil {
		return err
	}
	p, planErr := planRoutes(pr.config.PodCIDR, pr.peers, hostNets, routed)
	if p.encrypted {
		return errors.Join(planErr, pr.applyEncrypted(ctx, p, hostNets, routed))
	}
	errs := []error{planErr, pr.encryption.removeEncryption(ctx)}
	device, err := pr.tunnel.ensureTunnel(p, hostNets)
	if err != nil {
		return errors.Join(append(errs, err)...)
	}
	errs = append(errs, pr.nat.setSources(ctx, pr.sourceElements(p, hostNets)))
	if err := pr.ensureRoutes(p, device, routed); err != nil {
		return errors.Join(append(errs, err)...)
	}
	return errors.Join(append(errs, pr.tunnel.pruneTunnel(p, device))...)
}

// applyEncrypted routes all peers through the WireGuard device. Without the device, nothing is sent to them.
func (pr *peerRouter) applyEncrypted(
	ctx context.Context, p routePlan, hostNets hostNetworks, routed map[netip.Prefix]netlink.Route,
) error {
	pr.encryption.mayBeEncrypted = true
	errs := []error{pr.encryption.syncEncryptionTable(ctx, p), pr.nat.setSources(ctx, pr.sourceElements(p, hostNets))}
	device, err := pr.encryption.prepareWireGuard()
	if err != nil || device == 0 {
		p.routes = nil
	} else {
		errs = append(errs, pr.encryption.ensureRules(hostNets))
	}
	return errors.Join(append(errs,
		err,
		pr.ensureRoutes(p, device, routed),
		pr.encryption.ensureNodeRoutes(p, device),
		pr.tunnel.pruneTunnel(p, 0),
	)...)
}

// nextHop is the next hop of a route.
type nextHop struct {
	link   int
	via    netip.Addr
	onlink bool
	source netip.Addr // zero lets the kernel choose
}

// nextHop returns the next hop to a peer's Pods. tunnel is the index of the VXLAN or WireGuard device.
func (p routePlan) nextHop(peer peerRoute, tunnel int) nextHop {
	if peer.link == 0 {
		return nextHop{link: tunnel, via: gateway(peer.Pods), onlink: true}
	}
	if !p.encrypted && p.subnet.Contains(peer.Address) {
		return nextHop{link: peer.link, via: peer.Address, source: p.subnet.Addr()}
	}
	if !p.encrypted {
		return nextHop{link: peer.link, via: peer.Address}
	}
	// Encryption changes the path of packets, but not their addresses.
	return nextHop{
		link:   tunnel,
		via:    peer.Address,
		onlink: true,
		source: p.encryptedSource,
	}
}

func nextHopOf(r netlink.Route) nextHop {
	h := nextHop{link: r.LinkIndex, onlink: r.Flags&int(netlink.FLAG_ONLINK) != 0}
	if via, ok := netip.AddrFromSlice(r.Gw); ok {
		h.via = via.Unmap()
	}
	if source, ok := netip.AddrFromSlice(r.Src); ok {
		h.source = source.Unmap()
	}
	return h
}

func (h nextHop) route(to netip.Prefix) netlink.Route {
	r := netlink.Route{Dst: ipNet(to), LinkIndex: h.link, Gw: h.via.AsSlice()}
	r.Src = h.source.AsSlice()
	if h.onlink {
		r.Flags = int(netlink.FLAG_ONLINK)
	}
	return r
}

// ensureRoutes adds, changes and removes routes to other nodes' Pods. It replaces a changed route in one step, so that
// the range is never without a route.
func (pr *peerRouter) ensureRoutes(p routePlan, tunnel int, present map[netip.Prefix]netlink.Route) error {
	var errs []error
	wanted := map[netip.Prefix]bool{}
	for _, peer := range p.routes {
		wanted[peer.Pods] = true
		hop := p.nextHop(peer, tunnel)
		if route, ok := present[peer.Pods]; ok && nextHopOf(route) == hop && route.Type == syscall.RTN_UNICAST {
			continue
		}
		if err := pr.handle.RouteReplace(pr.markRoute(hop.route(peer.Pods))); err != nil {
			err = fmt.Errorf("route to the Pods of node %s, %s via %s: %w", peer.Name, peer.Pods, hop.via, err)
			errs = append(errs, err)
		}
	}
	podCIDR := pr.config.PodCIDR.Masked()
	if route, ok := present[podCIDR]; ok && route.Type != syscall.RTN_UNREACHABLE { // the CIDR was another node's
		errs = append(errs, pr.handle.RouteReplace(pr.unreachableRoute()))
	}
	for prefix, route := range present {
		isSandbox := route.Scope == netlink.SCOPE_LINK || prefix.Addr().Is6() // such a route disappears with its link
		if wanted[prefix] || prefix == podCIDR || isSandbox {
			continue
		}
		errs = append(errs, pr.removeRoute(prefix, route))
	}
	return errors.Join(errs...)
}
