package hostnet

import (
	"errors"
	"fmt"
	"net/netip"
	"syscall"

	"github.com/vishvananda/netlink"
)

// RouteProtocol marks Mainstay's routes. `ip route` shows it as "proto 109". Other programs use numbers from 192
// upwards.
const RouteProtocol = 0x6d

// blockBits is the size of the largest private block. A wider route is a default route, or half of one.
const blockBits = 8

// listRoutes reads all tables, because VPNs often have their own. links has the names by index.
func listRoutes(links map[int]string) (uses []Use, err error) {
	routes, err := netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{}, netlink.RT_FILTER_TABLE)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("list the host's routes: %w", err)
	}
	for _, r := range routes {
		prefix, _ := netip.ParsePrefix(r.Dst.String()) // a default route may have none
		link, isListed := links[r.LinkIndex]
		mayBeOurs := r.Protocol == RouteProtocol || ownLink.MatchString(link) || r.LinkIndex != 0 && !isListed
		if mayBeOurs || r.Type != syscall.RTN_UNICAST || prefix.Bits() < blockBits {
			continue
		}
		use := Use{Prefix: prefix, Text: "the route to " + prefix.String(), IsGuess: prefix.Bits() == blockBits}
		if link != "" {
			use.Text += " on " + link
		}
		uses = append(uses, use)
	}
	return uses, nil
}
