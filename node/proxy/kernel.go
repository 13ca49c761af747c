package proxy

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// routeServices routes the range of Services to the bridge. The node's own processes then reach Services without a
// default route, from an address that other nodes' Pods can answer. A missing bridge is not an error: it is created
// with the first Pod.
func routeServices(services netip.Prefix, bridge string) error {
	if !services.IsValid() || bridge == "" {
		return nil
	}
	link, err := netlink.LinkByName(bridge)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("look for bridge %s: %w", bridge, err)
	}
	if link.Attrs().Flags&net.FlagUp == 0 {
		return nil
	}
	to := &net.IPNet{
		IP:   services.Masked().Addr().AsSlice(),
		Mask: net.CIDRMask(services.Bits(), services.Addr().BitLen()),
	}
	route := &netlink.Route{LinkIndex: link.Attrs().Index, Dst: to, Scope: netlink.SCOPE_LINK}
	if err := netlink.RouteAdd(route); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("route %s to %s: %w", services, bridge, err)
	}
	return nil
}

// ownAddresses returns the IPv4 addresses of this host, except those of loopback.
func ownAddresses() (own []netip.Addr, err error) {
	found, err := netlink.AddrList(nil, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("list the host's addresses: %w", err)
	}
	for _, a := range found {
		if ip, ok := netip.AddrFromSlice(a.IP.To4()); ok && !ip.IsLoopback() {
			own = append(own, ip)
		}
	}
	return own, nil
}
