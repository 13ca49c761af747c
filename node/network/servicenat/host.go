package servicenat

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// ensureServiceRoute routes the Service CIDR to the bridge. With this route, the node's own processes reach Services
// even without a default route. They also get a source address that other nodes' Pods can reply to. A missing bridge is
// not an error: the bridge is created with the first Pod.
func ensureServiceRoute(services netip.Prefix, bridge string) error {
	if !services.IsValid() || bridge == "" {
		return nil
	}
	link, err := netlink.LinkByName(bridge)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find bridge %s: %w", bridge, err)
	}
	if link.Attrs().Flags&net.FlagUp == 0 {
		return nil
	}
	dst := &net.IPNet{
		IP:   services.Masked().Addr().AsSlice(),
		Mask: net.CIDRMask(services.Bits(), services.Addr().BitLen()),
	}
	route := &netlink.Route{LinkIndex: link.Attrs().Index, Dst: dst, Scope: netlink.SCOPE_LINK}
	err = netlink.RouteAdd(route)
	if err == nil {
		return removeOtherServiceRoutes(link, dst)
	}
	if !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("route %s to %s: %w", services, bridge, err)
	}
	return nil
}

// removeOtherServiceRoutes removes the route of the Service CIDR that the cluster had before a rebuild.
func removeOtherServiceRoutes(bridge netlink.Link, wanted *net.IPNet) error {
	routes, err := netlink.RouteList(bridge, netlink.FAMILY_V4)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("list routes: %w", err)
	}
	for _, r := range routes {
		if r.Protocol != unix.RTPROT_BOOT || r.Dst.String() == wanted.String() {
			continue
		}
		if err := netlink.RouteDel(&r); err != nil {
			return fmt.Errorf("remove route %s: %w", r.Dst, err)
		}
	}
	return nil
}
