package wireguard

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// maxAddresses bounds the addresses that a node reports. Peers try them one after the other.
const maxAddresses = 6

// localAddresses describes the links by which the host reaches other nodes.
type localAddresses struct {
	subnets []netip.Prefix // their addresses, the node's own first
	mtu     int            // the smallest of their MTUs
}

// scanLinks describes the links that have the node's address or a default route. Others belong to Docker or to Pods.
func scanLinks(nodeIP netip.Addr) (local localAddresses, err error) {
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return localAddresses{}, fmt.Errorf("list the host's addresses: %w", err)
	}
	links, err := uplinks(addresses, nodeIP)
	if err != nil {
		return localAddresses{}, err
	}
	for _, a := range addresses {
		subnet, ok := prefixOf(*a.IPNet)
		isStable := a.Flags&(unix.IFA_F_TEMPORARY|unix.IFA_F_DEPRECATED) == 0
		switch {
		case ok && subnet.Addr() == nodeIP:
			local.subnets = slices.Insert(local.subnets, 0, subnet)
		case ok && isStable && links[a.LinkIndex] && subnet.Addr().IsGlobalUnicast():
			local.subnets = append(local.subnets, subnet)
		}
	}
	local.mtu = maxLinkMTU
	for index := range links {
		if link, err := netlink.LinkByIndex(index); err == nil {
			local.mtu = min(local.mtu, link.Attrs().MTU)
		}
	}
	return local, nil
}

// uplinks returns the indexes of the links for scanLinks.
func uplinks(addresses []netlink.Addr, nodeIP netip.Addr) (map[int]bool, error) {
	links := map[int]bool{}
	for _, a := range addresses {
		if a.IP.Equal(nodeIP.AsSlice()) {
			links[a.LinkIndex] = true
		}
	}
	routes, err := netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{}, netlink.RT_FILTER_DST)
	if err != nil {
		return nil, fmt.Errorf("list the host's default routes: %w", err)
	}
	for _, route := range routes {
		links[route.LinkIndex] = true
	}
	return links, nil
}

func prefixOf(ipNet net.IPNet) (netip.Prefix, bool) {
	address, ok := netip.AddrFromSlice(ipNet.IP)
	bits, _ := ipNet.Mask.Size()
	return netip.PrefixFrom(address.Unmap(), bits), ok
}

func (l localAddresses) has(address netip.Addr) bool {
	return slices.ContainsFunc(l.subnets, func(p netip.Prefix) bool { return p.Addr() == address })
}

// canSendTo reports whether an address may be that of another host, in a family that this one has.
func (l localAddresses) canSendTo(address netip.Addr) bool {
	hasFamily := slices.ContainsFunc(l.subnets, func(p netip.Prefix) bool { return p.Addr().Is4() == address.Is4() })
	return hasFamily && address.IsGlobalUnicast() && !l.has(address)
}

// advertised returns the addresses to report. public are those by which servers see this host.
func (l localAddresses) advertised(public []netip.Addr) (addresses []netip.Addr, isBehindNAT bool) {
	for _, address := range public {
		if address.IsGlobalUnicast() && !l.has(address) {
			addresses = append(addresses, address)
		}
	}
	isBehindNAT = len(addresses) > 0
	for _, p := range l.subnets {
		addresses = append(addresses, p.Addr())
	}
	return addresses[:min(len(addresses), maxAddresses)], isBehindNAT
}
