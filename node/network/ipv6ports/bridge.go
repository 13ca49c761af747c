package ipv6ports

import (
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
)

// checkBridge returns an error if clients arrive through a bridge whose packets br_netfilter passes to the IPv6 hooks.
// The kernel then forgets the socket that tproxy has chosen, and refuses the client.
func checkBridge() error {
	setting, _ := os.ReadFile("/proc/sys/net/bridge/bridge-nf-call-ip6tables") // it is missing without the module
	if strings.TrimSpace(string(setting)) != "1" {
		return nil
	}
	routes, _ := netlink.RouteGet(net.ParseIP("2001:db8::")) // finds the default route, if any; it sends no packet
	for _, route := range routes {
		if link, err := netlink.LinkByIndex(route.LinkIndex); err == nil && link.Type() == "bridge" {
			return fmt.Errorf("ports are not served through the bridge %s: "+
				"set the sysctl net.bridge.bridge-nf-call-ip6tables to 0", link.Attrs().Name)
		}
	}
	return nil
}
