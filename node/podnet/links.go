package podnet

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

const (
	podLink = "eth0" // inside the sandbox
	// defaultMTU is used on hosts without a default route.
	defaultMTU = 1500
	// aliasParts counts the fields of an alias: the network's name, the key and the address.
	aliasParts = 3
	// upWithin is how long to wait for a new link. The kernel needs some microseconds, or milliseconds if it is busy.
	upWithin   = time.Second
	upInterval = time.Millisecond
)

// alias returns the alias of a link whose sandbox is completely connected. Addresses finds sandboxes by it.
func (n *Network) alias(key string, address netip.Addr) string {
	return n.names.gateway + " " + key + " " + address.String()
}

func (n *Network) parseAlias(alias string) (key string, address netip.Addr, ok bool) {
	parts := strings.Split(alias, " ")
	if len(parts) != aliasParts || parts[0] != n.names.gateway {
		return "", netip.Addr{}, false
	}
	address, err := netip.ParseAddr(parts[2])
	return parts[1], address, err == nil
}

// owns reports whether a link belongs to the network.
func (n *Network) owns(link netlink.Link) bool {
	name := link.Attrs().Name
	if _, _, port := n.parseAlias(link.Attrs().Alias); port {
		return true
	}
	return name == n.names.gateway || name == n.names.tunnel ||
		link.Type() == "veth" && strings.HasPrefix(name, n.names.ports)
}

func (n *Network) links() ([]netlink.Link, error) {
	links, err := dump(n.handle.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	return links, nil
}

// gone reports whether an error means that the link does not exist, because others or the kernel have removed it.
func gone(err error) bool {
	return errors.As(err, new(netlink.LinkNotFoundError)) || errors.Is(err, syscall.ENODEV)
}

// connect makes the link into the sandbox's namespace and sets up both ends. It sets the alias last.
func (n *Network) connect(s Sandbox, address netip.Addr) error {
	ns, err := netns.GetFromPath(s.NetNS)
	if err != nil {
		return fmt.Errorf("open network namespace %s: %w", s.NetNS, err)
	}
	defer ns.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = n.names.port(s.Key)
	attrs.MTU = n.uplinkMTU()
	attrs.HardwareAddr = hardwareAddress(gateway(n.config.Pods))
	attrs.Flags |= net.FlagUp
	link := &netlink.Veth{
		LinkAttrs:        attrs,
		PeerName:         podLink,
		PeerHardwareAddr: hardwareAddress(address),
		PeerNamespace:    netlink.NsFd(ns),
	}
	if err := n.handle.LinkAdd(link); err != nil {
		return fmt.Errorf("make link %s: %w", attrs.Name, err)
	}
	for _, step := range []func() error{
		func() error { return n.configure(ns, address) },
		func() error { return n.setUpPort(link, address) },
		func() error { return n.awaitUp(link) },
		func() error { return n.handle.LinkSetAlias(link, n.alias(s.Key, address)) },
	} {
		if err := step(); err != nil {
			return errors.Join(fmt.Errorf("set up link %s: %w", attrs.Name, err), n.handle.LinkDel(link))
		}
	}
	n.mu.Lock()
	n.pool.plugged(address)
	n.mu.Unlock()
	return nil
}

// awaitUp waits until the kernel sends packets over a new link. It drops them for a moment after the sandbox's end has
// come up. If the first ARP request is dropped, the retry comes a second later and delays the sandbox's first answer.
// Exceeding upWithin is not an error, since the link will work later.
func (n *Network) awaitUp(link netlink.Link) error {
	for begun := time.Now(); time.Since(begun) < upWithin; time.Sleep(upInterval) {
		current, err := n.handle.LinkByIndex(link.Attrs().Index)
		if err != nil || current.Attrs().OperState == netlink.OperUp {
			return err
		}
	}
	return nil
}

// setUpPort configures the host's end of a link, which is up already.
func (n *Network) setUpPort(link netlink.Link, address netip.Addr) error {
	// This makes host ports work at 127.0.0.1. The chain "protect" keeps Pods from reaching the host's loopback by it.
	if _, err := swapSysctl("/proc/sys/net/ipv4/conf/"+link.Attrs().Name+"/route_localnet", "0", "1"); err != nil {
		return err
	}
	return n.routePort(link, address)
}

// Reconfigure restores the address and the route inside a connected sandbox, after a program there has removed them.
func (n *Network) Reconfigure(s Sandbox) error {
	address, plugged, err := n.plugged(s.Key)
	if err != nil {
		return err
	}
	if !plugged {
		return fmt.Errorf("sandbox %s is not connected to the network", s.Key)
	}
	ns, err := netns.GetFromPath(s.NetNS)
	if err != nil {
		return fmt.Errorf("open network namespace %s: %w", s.NetNS, err)
	}
	defer ns.Close()
	return n.configure(ns, address)
}

// configure sets up the sandbox's end of the link. All packets go to the host, which routes them. The gateway's
// hardware address is set permanently, so nothing depends on how the host answers ARP.
func (n *Network) configure(ns netns.NsHandle, address netip.Addr) error {
	inside, err := netlink.NewHandleAt(ns)
	if err != nil {
		return fmt.Errorf("open netlink in the sandbox: %w", err)
	}
	defer inside.Close()
	lo, err := inside.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("find loopback: %w", err)
	}
	eth, err := inside.LinkByName(podLink)
	if err != nil {
		return fmt.Errorf("find %s: %w", podLink, err)
	}
	hop := gateway(n.config.Pods)
	index := eth.Attrs().Index
	for _, step := range []func() error{
		func() error { return inside.LinkSetUp(lo) },
		func() error { return inside.AddrReplace(eth, &netlink.Addr{IPNet: ipNet(single(address))}) },
		func() error { return inside.LinkSetUp(eth) },
		func() error {
			return inside.NeighSet(&netlink.Neigh{
				LinkIndex:    index,
				State:        netlink.NUD_PERMANENT,
				IP:           hop.AsSlice(),
				HardwareAddr: hardwareAddress(hop),
			})
		},
		func() error {
			route := netlink.Route{LinkIndex: index, Gw: hop.AsSlice(), Flags: int(netlink.FLAG_ONLINK)}
			return inside.RouteReplace(&route)
		},
	} {
		if err := step(); err != nil {
			return fmt.Errorf("set up %s in the sandbox: %w", podLink, err)
		}
	}
	return nil
}

// repairLinks restores the gateway, and the links and routes to sandboxes.
func (n *Network) repairLinks() error {
	n.mu.Lock()
	err := n.ensureGateway()
	n.mu.Unlock()
	if err != nil {
		return err
	}
	links, err := n.links()
	if err != nil {
		return err
	}
	routes, err := n.ownRoutes()
	if err != nil {
		return err
	}
	for _, link := range links {
		_, address, port := n.parseAlias(link.Attrs().Alias)
		if !port {
			continue
		}
		if err := n.repairPort(link, address, routes[single(address)].LinkIndex); err != nil && !gone(err) {
			return fmt.Errorf("repair link %s: %w", link.Attrs().Name, err)
		}
	}
	return nil
}

// repairPort makes sure that a sandbox's link is up and that packets for its address go there. routed is the index of
// the link to which they go now.
func (n *Network) repairPort(link netlink.Link, address netip.Addr, routed int) error {
	if link.Attrs().Flags&net.FlagUp == 0 {
		if err := n.handle.LinkSetUp(link); err != nil {
			return err
		}
		routed = 0
	}
	if routed == link.Attrs().Index {
		return nil
	}
	return n.setUpPort(link, address)
}

// removeLinks removes every link of the network. It turns off forwarding if the network had turned it on.
func (n *Network) removeLinks() error {
	links, err := n.links()
	if err != nil {
		return err
	}
	var errs []error
	for _, link := range links {
		if !n.owns(link) {
			continue
		}
		if link.Attrs().Alias == n.names.gateway+turnedOn {
			_, err := swapSysctl(ipForward, "1", "0")
			errs = append(errs, err)
		}
		if err := n.handle.LinkDel(link); err != nil && !gone(err) {
			errs = append(errs, fmt.Errorf("remove %s: %w", link.Attrs().Name, err))
		}
	}
	return errors.Join(errs...)
}
