package ambassador

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/network/hold"
)

// linkPrefix, followed by a Pod's address, names the ambassador's end of a link.
const linkPrefix = "pod"

// linkMAC is the address of both ends of a link. Without ARP, the kernel sends each packet to its own address.
var linkMAC = net.HardwareAddr{0x02, 0x6d, 0x73, 0, 0, 1}

// Namespace is the network namespace of an ambassador.
type Namespace struct {
	file    *os.File
	handle  *netlink.Handle
	network string
	address netip.Prefix
}

// Open opens the namespace of a running container. address is its own on the network, with the length of the subnet.
func Open(id string, pid int, network string, address netip.Prefix) (*Namespace, error) {
	file, err := host.OpenNetNS(id, pid)
	if err != nil {
		return nil, err
	}
	handle, err := netlink.NewHandleAt(netns.NsHandle(file.Fd()), unix.NETLINK_ROUTE, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open netlink in the ambassador: %w", err), file.Close())
	}
	return &Namespace{
		file:    file,
		handle:  handle,
		network: network,
		address: address,
	}, nil
}

// Close releases the namespace. Its links and rules stay.
func (n *Namespace) Close() {
	n.handle.Close()
	n.file.Close()
}

// Links returns the address of each linked Pod, with the sandbox that Link was given.
func (n *Namespace) Links() (map[netip.Addr]string, error) {
	all, err := n.handle.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list the links of the ambassador: %w", err)
	}
	links := map[netip.Addr]string{}
	for _, link := range all {
		text, sandbox, _ := strings.Cut(link.Attrs().Alias, " ")
		if pod, err := netip.ParseAddr(text); err == nil {
			links[pod] = sandbox
		}
	}
	return links, nil
}

func linkName(pod netip.Addr) string { return fmt.Sprintf("%s%x", linkPrefix, pod.As4()) }

// podLinkName returns the name of the Pod's end.
func (n *Namespace) podLinkName() string {
	hash := sha256.Sum256([]byte(n.network))
	return fmt.Sprintf("docker%x", hash[:4])
}

// Link connects a Pod, and replaces any earlier link to its address. The Pod then routes the subnet to the ambassador.
func (n *Namespace) Link(podNS *os.File, pod netip.Addr, sandbox string) error {
	inPod, err := netlink.NewHandleAt(netns.NsHandle(podNS.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open netlink in the sandbox: %w", err)
	}
	defer inPod.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.HardwareAddr = linkName(pod), linkMAC
	link := &netlink.Veth{
		LinkAttrs:        attrs,
		PeerName:         n.podLinkName(),
		PeerHardwareAddr: linkMAC,
		PeerNamespace:    netlink.NsFd(podNS.Fd()),
	}
	own := netip.PrefixFrom(pod, pod.BitLen())
	for _, step := range []func() error{
		func() error { return n.Unlink(pod) },
		func() error { return deleteLink(inPod, link.PeerName) }, // the kernel frees a dead namespace late
		func() error { return n.handle.LinkAdd(link) },
		func() error { return setUpLink(n.handle, link.Name, n.address.Addr(), own) },
		func() error { return setUpLink(inPod, link.PeerName, pod, n.address.Masked()) },
		func() error { return n.handle.LinkSetAlias(link, pod.String()+" "+sandbox) }, // marks it as complete
	} {
		if err := step(); err != nil {
			return fmt.Errorf("link the ambassador to %s: %w", pod, err)
		}
	}
	return nil
}

// setUpLink gives one end of a link an address that its namespace already has, and routes a range to the other end.
func setUpLink(handle *netlink.Handle, name string, address netip.Addr, routed netip.Prefix) error {
	link, err := handle.LinkByName(name)
	if err != nil {
		return err
	}
	route := &netlink.Route{LinkIndex: link.Attrs().Index, Dst: ipNet(routed), Scope: netlink.SCOPE_LINK}
	return errors.Join(
		handle.LinkSetARPOff(link),
		handle.AddrAdd(link, &netlink.Addr{IPNet: ipNet(netip.PrefixFrom(address, address.BitLen()))}),
		handle.LinkSetUp(link),
		handle.RouteReplace(route),
	)
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// Unlink disconnects a Pod. It is not an error if that is not connected.
func (n *Namespace) Unlink(pod netip.Addr) error { return deleteLink(n.handle, linkName(pod)) }

func deleteLink(handle *netlink.Handle, name string) error {
	link, err := handle.LinkByName(name)
	if err == nil {
		err = handle.LinkDel(link)
	}
	if errors.As(err, new(netlink.LinkNotFoundError)) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}

// rules take the ambassador's address, its subnet, and the rule that chooses a Pod. The chains are emptied instead of
// deleted, because open connections are translated only while a chain of type nat exists.
const rules = `add table ip mainstay
flush table ip mainstay
table ip mainstay {
	chain prerouting {
		type nat hook prerouting priority -100
		%[3]s
	}
	chain postrouting {
		type nat hook postrouting priority 100
		iifname "pod*" snat to %[1]s
	}
	chain forward {
		type filter hook forward priority 0
		iifname "pod*" oifname != "pod*" ip daddr %[2]s accept
		iifname != "pod*" oifname "pod*" ct status snat,dnat accept
		reject
	}
	chain input {
		type filter hook input priority 0
		ct state invalid drop comment "a reset would close the connection that it belongs to"
	}
}
`

// Forward spreads new connections over some linked Pods. Without any, they are refused. Open connections stay.
func (n *Namespace) Forward(ctx context.Context, targets []netip.Addr) error {
	err := host.OnLockedThread(func() error {
		if err := netns.Set(netns.NsHandle(n.file.Fd())); err != nil {
			return err
		}
		nft := exec.CommandContext(ctx, "nft", "-f", "-")
		nft.Stdin = strings.NewReader(fmt.Sprintf(rules, n.address.Addr(), n.address.Masked(), n.choice(targets)))
		if output, err := nft.CombinedOutput(); err != nil {
			return fmt.Errorf("nft: %w: %s", err, output)
		}
		return nil
	})
	if err == nil {
		_, err = n.handle.ConntrackDeleteFilters(netlink.ConntrackTable, unix.AF_INET, staleUDP{n.address, targets})
	}
	if err != nil {
		return fmt.Errorf("write the rules of the ambassador: %w", err)
	}
	return nil
}

// Hold makes new connections to these ports wait; see hold.InThisNamespace.
func (n *Namespace) Hold(ctx context.Context, ports []int32) error {
	return host.OnLockedThread(func() error {
		if err := netns.Set(netns.NsHandle(n.file.Fd())); err != nil {
			return err
		}
		return hold.InThisNamespace(ctx, n.address.Addr(), ports)
	})
}

func (n *Namespace) choice(targets []netip.Addr) string {
	rule := fmt.Sprintf(`iifname != "pod*" ip daddr %s dnat to `, n.address.Addr())
	switch len(targets) {
	case 0:
		return ""
	case 1:
		return rule + targets[0].String()
	}
	elements := make([]string, len(targets))
	for i, pod := range targets {
		elements[i] = fmt.Sprintf("%d : %s", i, pod)
	}
	return rule + fmt.Sprintf("numgen inc mod %d map { %s }", len(targets), strings.Join(elements, ", "))
}

// Clients returns the addresses that have connected to the ambassador. The kernel remembers a closed connection for at
// least ten seconds.
func (n *Namespace) Clients() (clients []netip.Addr, err error) {
	flows, err := n.handle.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
	if err != nil {
		return nil, fmt.Errorf("list the connections of the ambassador: %w", err)
	}
	for _, flow := range flows {
		from, _ := netip.AddrFromSlice(flow.Forward.SrcIP)
		to, _ := netip.AddrFromSlice(flow.Forward.DstIP)
		if to.Unmap() == n.address.Addr() {
			clients = withAddress(clients, from.Unmap())
		}
	}
	return clients, nil
}

// staleUDP selects the UDP flows to an ambassador that lead to none of its targets. They would never close.
type staleUDP struct {
	ambassador netip.Prefix
	targets    []netip.Addr
}

// MatchConntrackFlow implements netlink.CustomConntrackFilter.
func (s staleUDP) MatchConntrackFlow(c *netlink.ConntrackFlow) bool {
	to, _ := netip.AddrFromSlice(c.Forward.DstIP)
	pod, _ := netip.AddrFromSlice(c.Reverse.SrcIP)
	isIncoming := c.Forward.Protocol == unix.IPPROTO_UDP && to.Unmap() == s.ambassador.Addr()
	return isIncoming && !slices.Contains(s.targets, pod.Unmap())
}
