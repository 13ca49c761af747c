package podnet

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"syscall"

	"github.com/vishvananda/netlink"

	"github.com/mainstay-cluster/mainstay/internal/hostnet"
)

// routeProtocol marks the network's routes.
const routeProtocol = hostnet.RouteProtocol

// maxDumpAttempts bounds how often a list is read again because it changed while the kernel was sending it.
const maxDumpAttempts = 10

// dump reads a list from the kernel until it gets a consistent one.
func dump[T any](list func() ([]T, error)) (all []T, err error) {
	for range maxDumpAttempts {
		if all, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return all, err
}

// markRoute marks a route as the network's own.
func (k *kernel) markRoute(r netlink.Route) *netlink.Route {
	r.Protocol = routeProtocol
	r.Priority = k.names.vni
	return &r
}

// ownsRoute reports whether a route is the network's own.
func (k *kernel) ownsRoute(r netlink.Route) bool {
	return r.Protocol == routeProtocol && r.Priority == k.names.vni
}

// listRoutes returns the main table's routes.
func (k *kernel) listRoutes() ([]netlink.Route, error) {
	routes, err := dump(func() ([]netlink.Route, error) {
		return k.handle.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{}, 0)
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	return routes, nil
}

// ownRoutes returns the network's routes by destination.
func (k *kernel) ownRoutes() (map[netip.Prefix]netlink.Route, error) {
	routes, err := k.listRoutes()
	if err != nil {
		return nil, err
	}
	own := map[netip.Prefix]netlink.Route{}
	for _, r := range routes {
		if prefix, ok := prefixOf(r.Dst); ok && k.ownsRoute(r) {
			own[prefix] = r
		}
	}
	return own, nil
}

// addPodRoute routes an address to its link. The host itself connects to the Pod from the gateway's address.
func (k *kernel) addPodRoute(link netlink.Link, address netip.Addr) error {
	route := k.markRoute(netlink.Route{
		Dst:       ipNet(singleIPPrefix(address)),
		LinkIndex: link.Attrs().Index,
		Scope:     netlink.SCOPE_LINK,
		Src:       gateway(k.config.PodCIDR).AsSlice(),
	})
	if err := k.handle.RouteReplace(route); err != nil {
		return fmt.Errorf("route %s to %s: %w", address, link.Attrs().Name, err)
	}
	return nil
}

// unreachableRoute returns the route for unused addresses of the Pod CIDR. The route rejects packets that would
// otherwise take the default route.
func (k *kernel) unreachableRoute() *netlink.Route {
	return k.markRoute(netlink.Route{Dst: ipNet(k.config.PodCIDR.Masked()), Type: syscall.RTN_UNREACHABLE})
}

// ensureUnreachableRoute adds the route that unreachableRoute returns.
func (k *kernel) ensureUnreachableRoute() error {
	if err := k.handle.RouteAdd(k.unreachableRoute()); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("route %s: %w", k.config.PodCIDR.Masked(), err)
	}
	return nil
}

// removeRoutes removes every route of the network.
func (k *kernel) removeRoutes() error {
	own, err := k.ownRoutes()
	if err != nil {
		return err
	}
	var errs []error
	for prefix, route := range own {
		if err := k.removeRoute(prefix, route); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// removeRoute removes a route. A missing one is not an error.
func (k *kernel) removeRoute(prefix netip.Prefix, route netlink.Route) error {
	if err := k.handle.RouteDel(&route); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("remove route %s: %w", prefix, err)
	}
	return nil
}
