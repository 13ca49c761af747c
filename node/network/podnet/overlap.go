package podnet

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/vishvananda/netlink"
)

// OverlapError means that the host uses part of a Pod CIDR for something else, such as another cluster.
type OverlapError struct {
	Node      string // the node that has the Pod CIDR; empty for this node
	Pods      netip.Prefix
	Interface string       // "(none)" for a route without an interface
	Prefix    netip.Prefix // the interface's address, or the route's destination
}

// Error implements error.
func (e *OverlapError) Error() string {
	advice := "set spec.podCIDR in mainstay.yaml to an unused range when you create the cluster"
	if strings.HasPrefix(e.Interface, gatewayPrefix) {
		advice = "it belongs to a Mainstay cluster with another id. If that is this cluster before it got its name, " +
			"set spec.id in mainstay.yaml to the label mainstay.dev/cluster of its containers, " +
			"and run `mainstay reset`. Otherwise " + advice
	}
	return fmt.Sprintf("Pod CIDR %s%s overlaps %s of interface %s: %s",
		e.Pods, nodeSuffix(e.Node), e.Prefix, e.Interface, advice)
}

func nodeSuffix(name string) string {
	if name == "" {
		return ""
	}
	return " of node " + name
}

// hostPrefix is an address or a route of the host that does not belong to the network.
type hostPrefix struct {
	link    int
	name    string       // the link's name
	prefix  netip.Prefix // an address with its length, or a destination
	usesARP bool         // for an address: its link finds neighbours by ARP
	mtu     int          // for an address: its link's MTU
}

// hostNetworks holds the host's addresses and routes that do not belong to the network.
type hostNetworks struct {
	addresses []hostPrefix
	routes    []hostPrefix // of the main table, without default routes
}

// checkOverlap returns an error if an address's subnet overlaps the range, or if a route sends part of the range
// elsewhere. A wider route is fine, since the longer prefix wins.
func (h hostNetworks) checkOverlap(node string, pods netip.Prefix) error {
	for _, a := range h.addresses {
		if a.prefix.Overlaps(pods) {
			return &OverlapError{
				Node:      node,
				Pods:      pods,
				Interface: a.name,
				Prefix:    a.prefix,
			}
		}
	}
	for _, r := range h.routes {
		if r.prefix.Bits() >= pods.Bits() && r.prefix.Overlaps(pods) {
			return &OverlapError{
				Node:      node,
				Pods:      pods,
				Interface: r.name,
				Prefix:    r.prefix,
			}
		}
	}
	return nil
}

// neighbourLink returns the index of the link whose subnet contains an address, or 0 if the address is not directly
// reachable. An IPv6 address is no next hop for Pods: its link may have no IPv4 address to masquerade to.
func (h hostNetworks) neighbourLink(address netip.Addr) (link int) {
	if address.Is6() {
		return 0
	}
	return h.neighbourPrefix(address).link
}

// neighbourPrefix returns the host's address in the narrowest subnet that contains another address, or zero.
func (h hostNetworks) neighbourPrefix(address netip.Addr) (found hostPrefix) {
	for _, a := range h.addresses {
		if a.usesARP && a.prefix.Contains(address) && a.prefix.Bits() > found.prefix.Bits() {
			found = a
		}
	}
	return found
}

// hasAddress reports whether address is assigned to the host.
func (h hostNetworks) hasAddress(address netip.Addr) bool { return h.subnetOf(address).IsValid() }

// subnetOf returns an address of the host with its length, or zero if the host does not have it.
func (h hostNetworks) subnetOf(address netip.Addr) netip.Prefix {
	for _, a := range h.addresses {
		if a.prefix.Addr() == address {
			return a.prefix
		}
	}
	return netip.Prefix{}
}

// scanHost lists the host's addresses and routes that do not belong to the network.
func (k *kernel) scanHost() (hostNetworks, error) {
	links, err := k.listLinks()
	if err != nil {
		return hostNetworks{}, err
	}
	foreignLinks := map[int]netlink.Link{}
	for _, link := range links {
		if !k.owns(link) {
			foreignLinks[link.Attrs().Index] = link
		}
	}
	var found hostNetworks
	if found.addresses, err = k.addressesOf(foreignLinks); err != nil {
		return hostNetworks{}, err
	}
	found.routes, err = k.routesOf(foreignLinks)
	return found, err
}

func (k *kernel) addressesOf(links map[int]netlink.Link) (prefixes []hostPrefix, err error) {
	addresses, err := dump(func() ([]netlink.Addr, error) { return k.handle.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list the host's addresses: %w", err)
	}
	for _, a := range addresses {
		link, isForeign := links[a.LinkIndex]
		prefix, ok := prefixOf(a.IPNet)
		if !isForeign || !ok || prefix.Addr().IsLinkLocalUnicast() {
			continue
		}
		const arpFlags = net.FlagUp | net.FlagBroadcast
		prefixes = append(prefixes, hostPrefix{
			link:    a.LinkIndex,
			name:    link.Attrs().Name,
			prefix:  prefix,
			usesARP: link.Attrs().Flags&arpFlags == arpFlags,
			mtu:     link.Attrs().MTU,
		})
	}
	return prefixes, nil
}

func (k *kernel) routesOf(links map[int]netlink.Link) (prefixes []hostPrefix, err error) {
	routes, err := k.listRoutes()
	if err != nil {
		return nil, err
	}
	for _, r := range routes {
		prefix, ok := prefixOf(r.Dst)
		link, isForeign := links[r.LinkIndex]
		if k.ownsRoute(r) || r.LinkIndex != 0 && !isForeign {
			continue // it belongs to the network
		}
		if !ok || prefix.Bits() == 0 || prefix.Addr().IsLinkLocalUnicast() {
			continue
		}
		name := "(none)"
		if isForeign {
			name = link.Attrs().Name
		}
		prefixes = append(prefixes, hostPrefix{link: r.LinkIndex, name: name, prefix: prefix})
	}
	return prefixes, nil
}

// prefixOf converts an address or destination from the kernel. ok is false if there is none, as for a default route.
func prefixOf(ipNet *net.IPNet) (prefix netip.Prefix, ok bool) {
	if ipNet == nil {
		return netip.Prefix{}, false
	}
	address, ok := netip.AddrFromSlice(ipNet.IP)
	if !ok {
		return netip.Prefix{}, false
	}
	ones, _ := ipNet.Mask.Size()
	return netip.PrefixFrom(address.Unmap(), ones), true
}

func ipNet(prefix netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: prefix.Addr().AsSlice(), Mask: net.CIDRMask(prefix.Bits(), prefix.Addr().BitLen())}
}

// singleIPPrefix returns the range that holds only this address.
func singleIPPrefix(address netip.Addr) netip.Prefix {
	return netip.PrefixFrom(address, address.BitLen())
}
