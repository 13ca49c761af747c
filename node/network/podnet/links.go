package podnet

import (
	"context"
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
	// linkUpTimeout is how long to wait for a new link. The kernel needs a few microseconds, or milliseconds if it is
	// busy.
	linkUpTimeout      = time.Second
	linkUpPollInterval = time.Millisecond
)

// alias returns the alias of a link whose sandbox is completely connected. Addresses finds sandboxes by this alias.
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
	if _, _, isPodLink := n.parseAlias(link.Attrs().Alias); isPodLink {
		return true
	}
	return name == n.names.gateway || name == n.names.tunnel || name == n.names.wireGuard ||
		link.Type() == "veth" && strings.HasPrefix(name, n.names.vethPrefix)
}

func (n *Network) listLinks() ([]netlink.Link, error) {
	links, err := dump(n.handle.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	return links, nil
}

// isLinkNotFound reports whether an error means that the link does not exist, because another process or the kernel has
// removed it.
func isLinkNotFound(err error) bool {
	return errors.As(err, new(netlink.LinkNotFoundError)) || errors.Is(err, syscall.ENODEV)
}

// createVeth creates the link into the sandbox's namespace and sets up both ends. It sets the alias last.
func (n *Network) createVeth(ctx context.Context, s Sandbox, address netip.Addr) error {
	ns, err := netns.GetFromPath(s.NetNS)
	if err != nil {
		return fmt.Errorf("open network namespace %s: %w", s.NetNS, err)
	}
	defer ns.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = n.names.hostVeth(s.Key)
	attrs.MTU = n.uplinkMTU()
	attrs.HardwareAddr = macForIP(gateway(n.config.PodCIDR))
	attrs.Flags |= net.FlagUp
	link := &netlink.Veth{
		LinkAttrs:        attrs,
		PeerName:         podLink,
		PeerHardwareAddr: macForIP(address),
		PeerNamespace:    netlink.NsFd(ns),
	}
	if err := n.handle.LinkAdd(link); err != nil {
		return fmt.Errorf("create link %s: %w", attrs.Name, err)
	}
	n.config.IPv6.mu.RLock()
	defer n.config.IPv6.mu.RUnlock()
	for _, step := range []func() error{
		func() error { return closeIPv6(attrs.Name) },
		func() error { return n.isolate(ctx) },
		func() error { return n.setUpPodVeth(ns, address) },
		func() error { return n.setUpHostVeth(link, address) },
		func() error { return n.forwardDockerDNS(ctx, s, ns) },
		func() error { return n.waitForLinkUp(link) },
		func() error { return n.handle.LinkSetAlias(link, n.alias(s.Key, address)) },
	} {
		if err := step(); err != nil {
			return errors.Join(fmt.Errorf("set up link %s: %w", attrs.Name, err), n.handle.LinkDel(link))
		}
	}
	n.offerIPv6(s, link, address)
	n.mu.Lock()
	n.ipam.markAttached(address)
	n.mu.Unlock()
	return nil
}

// waitForLinkUp waits until the kernel sends packets over a new link. The kernel drops packets for a moment after the
// sandbox's end has come up. If the first ARP request is dropped, the retry comes a second later and delays the
// sandbox's first reply. Exceeding linkUpTimeout is not an error, since the link will work later.
func (n *Network) waitForLinkUp(link netlink.Link) error {
	for start := time.Now(); time.Since(start) < n.upTimeout; time.Sleep(linkUpPollInterval) {
		current, err := n.handle.LinkByIndex(link.Attrs().Index)
		if err != nil || current.Attrs().OperState == netlink.OperUp {
			return err
		}
	}
	return nil
}

// setUpHostVeth configures the host's end of a link, which is up already.
func (n *Network) setUpHostVeth(link netlink.Link, address netip.Addr) error {
	// route_localnet makes host ports work at 127.0.0.1. The chain "protect" keeps Pods from using that setting to
	// reach the host's loopback.
	if _, err := swapSysctl("/proc/sys/net/ipv4/conf/"+link.Attrs().Name+"/route_localnet", "0", "1"); err != nil {
		return err
	}
	return n.addPodRoute(link, address)
}

// Reconfigure restores the address and the route inside a connected sandbox, after a process there has removed them.
func (n *Network) Reconfigure(s Sandbox) error {
	address, attached, err := n.attachedAddress(s.Key)
	if err != nil {
		return err
	}
	if !attached {
		return fmt.Errorf("sandbox %s is not attached to the Pod network", s.Key)
	}
	ns, err := netns.GetFromPath(s.NetNS)
	if err != nil {
		return fmt.Errorf("open network namespace %s: %w", s.NetNS, err)
	}
	defer ns.Close()
	if err := n.setUpPodVeth(ns, address); err != nil {
		return err
	}
	return n.restoreIPv6(s, address)
}

// setUpPodVeth sets up the sandbox's end of the link. All packets go to the host, which routes them. The gateway's MAC
// address is set permanently, so nothing depends on how the host replies to ARP.
func (n *Network) setUpPodVeth(ns netns.NsHandle, address netip.Addr) error {
	podHandle, err := netlink.NewHandleAt(ns)
	if err != nil {
		return fmt.Errorf("open netlink in the sandbox: %w", err)
	}
	defer podHandle.Close()
	lo, err := podHandle.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("find loopback: %w", err)
	}
	eth, err := podHandle.LinkByName(podLink)
	if err != nil {
		return fmt.Errorf("find %s: %w", podLink, err)
	}
	hop := gateway(n.config.PodCIDR)
	index := eth.Attrs().Index
	for _, step := range []func() error{
		func() error { return podHandle.LinkSetUp(lo) },
		func() error { return podHandle.AddrReplace(eth, &netlink.Addr{IPNet: ipNet(singleIPPrefix(address))}) },
		func() error { return podHandle.LinkSetUp(eth) },
		func() error {
			return podHandle.NeighSet(&netlink.Neigh{
				LinkIndex:    index,
				State:        netlink.NUD_PERMANENT,
				IP:           hop.AsSlice(),
				HardwareAddr: macForIP(hop),
			})
		},
		func() error {
			route := netlink.Route{LinkIndex: index, Gw: hop.AsSlice(), Flags: int(netlink.FLAG_ONLINK)}
			return podHandle.RouteReplace(&route)
		},
	} {
		if err := step(); err != nil {
			return fmt.Errorf("set up %s in the sandbox: %w", podLink, err)
		}
	}
	return nil
}

// syncLinks restores the gateway, and the links and routes to sandboxes.
func (n *Network) syncLinks() error {
	n.mu.Lock()
	err := n.ensureGateway()
	n.mu.Unlock()
	if err != nil {
		return err
	}
	links, err := n.listLinks()
	if err != nil {
		return err
	}
	routes, err := n.ownRoutes()
	if err != nil {
		return err
	}
	for _, link := range links {
		_, address, isPodLink := n.parseAlias(link.Attrs().Alias)
		if !isPodLink {
			continue
		}
		routedIndex := routes[singleIPPrefix(address)].LinkIndex
		if err := n.syncHostVeth(link, address, routedIndex); err != nil && !isLinkNotFound(err) {
			return fmt.Errorf("repair link %s: %w", link.Attrs().Name, err)
		}
	}
	return nil
}

// syncHostVeth makes sure that a sandbox's link is up and that packets for its address are routed to that link.
// routedIndex is the index of the link that the address is currently routed to.
func (n *Network) syncHostVeth(link netlink.Link, address netip.Addr, routedIndex int) error {
	if link.Attrs().Flags&net.FlagUp == 0 {
		if err := n.handle.LinkSetUp(link); err != nil {
			return err
		}
		routedIndex = 0
	}
	if routedIndex == link.Attrs().Index {
		return nil
	}
	return n.setUpHostVeth(link, address)
}

// removeLinks removes every link of the network. It turns off forwarding if the network had turned it on.
func (n *Network) removeLinks() error {
	links, err := n.listLinks()
	if err != nil {
		return err
	}
	var errs []error
	for _, link := range links {
		if !n.owns(link) {
			continue
		}
		errs = append(errs, n.restoreForwarding(link))
		if err := n.handle.LinkDel(link); err != nil && !isLinkNotFound(err) {
			errs = append(errs, fmt.Errorf("remove %s: %w", link.Attrs().Name, err))
		}
	}
	return errors.Join(errs...)
}
