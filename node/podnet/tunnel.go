package podnet

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/vishvananda/netlink"
)

const (
	// tunnelPort is Linux' default port for VXLAN. Firewalls often know it from other Pod networks.
	tunnelPort = 8472
	// tunnelOverhead is what VXLAN adds to a packet: Ethernet 14, VXLAN 8, UDP 8 and IPv4 20 bytes; IPv6 takes 40.
	tunnelOverhead   = 50
	tunnelOverheadV6 = 70
)

// ensureTunnel sets up the VXLAN device for the peers behind it and returns its index. Without such peers it does
// nothing and returns 0.
func (n *Network) ensureTunnel(p paths, around host) (device int, err error) {
	peers := p.tunnelled()
	if len(peers) == 0 {
		return 0, nil
	}
	if !p.self.Address.IsValid() {
		return 0, errors.New("this node is not among the nodes of the cluster, " +
			"so that the others could not answer it: is its address right (--node-ip)?")
	}
	link, err := n.ensureDevice(p.self.Address, n.tunnelMTU(p.self.Address, around))
	if err != nil {
		return 0, fmt.Errorf("tunnel %s to other nodes: %w", n.names.tunnel, err)
	}
	index := link.Attrs().Index
	present, err := n.endpoints(index)
	if err != nil {
		return 0, err
	}
	var errs []error
	for e := range endpointsOf(peers) {
		if present[e] {
			continue
		}
		if err := n.handle.NeighSet(e.neigh(index)); err != nil {
			errs = append(errs, fmt.Errorf("tunnel %s: %s is at %s: %w", n.names.tunnel, e.ip, e.hardware, err))
		}
	}
	return index, errors.Join(errs...)
}

// trimTunnel removes the entries of peers that are no longer behind the tunnel, or the whole device if there are none.
// The routes to them must be gone already.
func (n *Network) trimTunnel(p paths, device int) error {
	if device == 0 {
		link, err := n.handle.LinkByName(n.names.tunnel)
		if err == nil {
			err = n.handle.LinkDel(link)
		}
		if err != nil && !gone(err) {
			return fmt.Errorf("remove tunnel %s: %w", n.names.tunnel, err)
		}
		return nil
	}
	present, err := n.endpoints(device)
	if err != nil {
		return err
	}
	var errs []error
	wanted := endpointsOf(p.tunnelled())
	for e := range present {
		if wanted[e] {
			continue
		}
		if err := n.handle.NeighDel(e.neigh(device)); err != nil && !errors.Is(err, syscall.ENOENT) {
			errs = append(errs, fmt.Errorf("tunnel %s: forget %s at %s: %w", n.names.tunnel, e.ip, e.hardware, err))
		}
	}
	return errors.Join(errs...)
}

// endpoint is an entry in one of the device's tables: the hardware address of a gateway, or the node that has a
// hardware address.
type endpoint struct {
	family   int
	ip       netip.Addr
	hardware string
}

// endpointsOf returns the entries for peers.
func endpointsOf(peers []Peer) map[endpoint]bool {
	entries := map[endpoint]bool{}
	for _, peer := range peers {
		hardware := hardwareAddress(peer.Address).String()
		via := gateway(peer.Pods)
		entries[endpoint{family: familyOf(via), ip: via, hardware: hardware}] = true
		entries[endpoint{family: syscall.AF_BRIDGE, ip: peer.Address, hardware: hardware}] = true
	}
	return entries
}

func (e endpoint) neigh(device int) *netlink.Neigh {
	hardware, _ := net.ParseMAC(e.hardware) // always valid: it comes from HardwareAddr.String
	entry := &netlink.Neigh{
		LinkIndex:    device,
		Family:       e.family,
		State:        netlink.NUD_PERMANENT,
		IP:           e.ip.AsSlice(),
		HardwareAddr: hardware,
	}
	if e.family == syscall.AF_BRIDGE {
		entry.Flags = netlink.NTF_SELF
	}
	return entry
}

// endpoints returns the device's permanent entries.
func (n *Network) endpoints(device int) (map[endpoint]bool, error) {
	present := map[endpoint]bool{}
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6, syscall.AF_BRIDGE} {
		entries, err := dump(func() ([]netlink.Neigh, error) { return n.handle.NeighList(device, family) })
		if err != nil {
			return nil, fmt.Errorf("list the neighbours behind %s: %w", n.names.tunnel, err)
		}
		for _, e := range entries {
			if ip, ok := netip.AddrFromSlice(e.IP); ok && e.State&netlink.NUD_PERMANENT != 0 {
				present[endpoint{family: family, ip: ip.Unmap(), hardware: e.HardwareAddr.String()}] = true
			}
		}
	}
	return present, nil
}

// ensureDevice returns the VXLAN device and sets it up, if necessary, for a node with the address self. The device does
// not learn addresses; all entries are permanent.
func (n *Network) ensureDevice(self netip.Addr, mtu int) (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = n.names.tunnel
	attrs.HardwareAddr = hardwareAddress(self)
	attrs.MTU = mtu
	wanted := &netlink.Vxlan{LinkAttrs: attrs, VxlanId: n.names.number, Port: tunnelPort}
	link, err := n.handle.LinkByName(attrs.Name)
	if err == nil && !sameTunnel(link, wanted) {
		if err := n.handle.LinkDel(link); err != nil && !gone(err) {
			return nil, err
		}
		err = netlink.LinkNotFoundError{}
	}
	if gone(err) {
		if err = n.handle.LinkAdd(wanted); err != nil {
			return nil, err
		}
		link, err = n.handle.LinkByName(attrs.Name)
	}
	if err != nil {
		return nil, err
	}
	return link, n.adjust(link, attrs)
}

// sameTunnel reports whether an existing device can be kept. Its other attributes can be changed while it is in use.
func sameTunnel(link netlink.Link, wanted *netlink.Vxlan) bool {
	present, ok := link.(*netlink.Vxlan)
	return ok && present.VxlanId == wanted.VxlanId && present.Port == wanted.Port && !present.Learning
}

// adjust sets the attributes of a device that differ from the wanted ones, and its address.
func (n *Network) adjust(link netlink.Link, wanted netlink.LinkAttrs) error {
	have := link.Attrs()
	if have.HardwareAddr.String() != wanted.HardwareAddr.String() {
		if err := n.handle.LinkSetHardwareAddr(link, wanted.HardwareAddr); err != nil {
			return err
		}
	}
	if have.MTU != wanted.MTU {
		if err := n.handle.LinkSetMTU(link, wanted.MTU); err != nil {
			return err
		}
	}
	if have.Flags&net.FlagUp == 0 {
		if err := n.handle.LinkSetUp(link); err != nil {
			return err
		}
	}
	// Packets that the host sends through the tunnel or masquerades get the device's address, so that answers come back
	// through the tunnel too.
	own := &netlink.Addr{IPNet: ipNet(single(gateway(n.config.Pods)))}
	if err := n.handle.AddrAdd(link, own); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("add address %s: %w", own, err)
	}
	return nil
}

// tunnelMTU returns the MTU of the link with the node's address, less the tunnel's overhead.
func (n *Network) tunnelMTU(self netip.Addr, around host) int {
	overhead := tunnelOverhead
	if !self.Is4() {
		overhead = tunnelOverheadV6
	}
	for _, a := range around.addresses {
		if a.prefix.Addr() == self {
			return a.mtu - overhead
		}
	}
	return n.uplinkMTU() - overhead
}
