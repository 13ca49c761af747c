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
	// tunnelPort is Linux's default port for VXLAN. Firewalls often allow it already for other Pod networks.
	tunnelPort = 8472
	// tunnelOverhead is what VXLAN adds to a packet: Ethernet 14, VXLAN 8, UDP 8 and IPv4 20 bytes; IPv6 takes 40.
	tunnelOverhead   = 50
	tunnelOverheadV6 = 70
)

// vxlanTunnel reaches the nodes that are on no link of the host.
type vxlanTunnel struct{ *kernel }

// ensureTunnel sets up the VXLAN device and returns its index. If no peer needs the tunnel, it does nothing and returns
// 0.
func (t vxlanTunnel) ensureTunnel(p routePlan, hostNets hostNetworks) (device int, err error) {
	peers := p.tunnelled()
	if len(peers) == 0 {
		return 0, nil
	}
	if !p.self.Address.IsValid() {
		return 0, errors.New("this node is not in the cluster's node list, " +
			"so other nodes cannot route to it: check its address (--node-ip)")
	}
	link, err := t.ensureDevice(p.self.Address, t.tunnelMTU(p.self.Address, hostNets))
	if err != nil {
		return 0, fmt.Errorf("set up tunnel %s to other nodes: %w", t.names.tunnel, err)
	}
	index := link.Attrs().Index
	present, err := t.listNeighEntries(index)
	if err != nil {
		return 0, err
	}
	var errs []error
	for e := range neighEntriesFor(peers) {
		if present[e] {
			continue
		}
		if err := t.handle.NeighSet(e.neigh(index)); err != nil {
			errs = append(errs, fmt.Errorf("tunnel %s: add neighbour entry %s at %s: %w",
				t.names.tunnel, e.ip, e.mac, err))
		}
	}
	return index, errors.Join(errs...)
}

// pruneTunnel removes the entries of peers that are no longer behind the tunnel, or the whole device if no peer needs
// the tunnel. The routes to those peers must already be removed.
func (t vxlanTunnel) pruneTunnel(p routePlan, device int) error {
	if device == 0 {
		link, err := t.handle.LinkByName(t.names.tunnel)
		if err == nil {
			err = t.handle.LinkDel(link)
		}
		if err != nil && !isLinkNotFound(err) {
			return fmt.Errorf("remove tunnel %s: %w", t.names.tunnel, err)
		}
		return nil
	}
	present, err := t.listNeighEntries(device)
	if err != nil {
		return err
	}
	var errs []error
	wanted := neighEntriesFor(p.tunnelled())
	for e := range present {
		if wanted[e] {
			continue
		}
		if err := t.handle.NeighDel(e.neigh(device)); err != nil && !errors.Is(err, syscall.ENOENT) {
			errs = append(errs, fmt.Errorf("tunnel %s: delete neighbour entry %s at %s: %w",
				t.names.tunnel, e.ip, e.mac, err))
		}
	}
	return errors.Join(errs...)
}

// neighEntry is an entry in one of the device's tables: a neighbour entry (gateway address to MAC address) or an FDB
// entry (MAC address to node address).
type neighEntry struct {
	family int
	ip     netip.Addr
	mac    string
}

// neighEntriesFor returns the entries for peers.
func neighEntriesFor(peers []Peer) map[neighEntry]bool {
	entries := map[neighEntry]bool{}
	for _, peer := range peers {
		mac := macForIP(peer.Address).String()
		via := gateway(peer.Pods)
		entries[neighEntry{family: familyOf(via), ip: via, mac: mac}] = true
		entries[neighEntry{family: syscall.AF_BRIDGE, ip: peer.Address, mac: mac}] = true
	}
	return entries
}

func (e neighEntry) neigh(device int) *netlink.Neigh {
	mac, _ := net.ParseMAC(e.mac) // always valid: it comes from HardwareAddr.String
	entry := &netlink.Neigh{
		LinkIndex:    device,
		Family:       e.family,
		State:        netlink.NUD_PERMANENT,
		IP:           e.ip.AsSlice(),
		HardwareAddr: mac,
	}
	if e.family == syscall.AF_BRIDGE {
		entry.Flags = netlink.NTF_SELF
	}
	return entry
}

// listNeighEntries returns the device's permanent entries.
func (t vxlanTunnel) listNeighEntries(device int) (map[neighEntry]bool, error) {
	present := map[neighEntry]bool{}
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6, syscall.AF_BRIDGE} {
		entries, err := dump(func() ([]netlink.Neigh, error) { return t.handle.NeighList(device, family) })
		if err != nil {
			return nil, fmt.Errorf("list neighbour entries of %s: %w", t.names.tunnel, err)
		}
		for _, e := range entries {
			if ip, ok := netip.AddrFromSlice(e.IP); ok && e.State&netlink.NUD_PERMANENT != 0 {
				present[neighEntry{family: family, ip: ip.Unmap(), mac: e.HardwareAddr.String()}] = true
			}
		}
	}
	return present, nil
}

// ensureDevice creates or updates the VXLAN device, and returns it. self is this node's address. The device does not
// learn addresses; all entries are permanent.
func (t vxlanTunnel) ensureDevice(self netip.Addr, mtu int) (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = t.names.tunnel
	attrs.HardwareAddr = macForIP(self)
	attrs.MTU = mtu
	wanted := &netlink.Vxlan{LinkAttrs: attrs, VxlanId: t.names.vni, Port: tunnelPort}
	if self.Is6() {
		wanted.SrcAddr = self.AsSlice() // a device without one has an IPv4 socket
	}
	link, err := t.handle.LinkByName(attrs.Name)
	if err == nil && !isSameTunnel(link, wanted) {
		if err := t.handle.LinkDel(link); err != nil && !isLinkNotFound(err) {
			return nil, err
		}
		err = netlink.LinkNotFoundError{}
	}
	if isLinkNotFound(err) {
		if err = t.handle.LinkAdd(wanted); err != nil {
			return nil, err
		}
		link, err = t.handle.LinkByName(attrs.Name)
	}
	if err != nil {
		return nil, err
	}
	return link, t.syncLinkAttrs(link, attrs)
}

// isSameTunnel reports whether an existing device can be kept. Its other attributes can be changed while it is in use.
func isSameTunnel(link netlink.Link, wanted *netlink.Vxlan) bool {
	present, ok := link.(*netlink.Vxlan)
	return ok && present.VxlanId == wanted.VxlanId && present.Port == wanted.Port && !present.Learning &&
		present.SrcAddr.Equal(wanted.SrcAddr)
}

// syncLinkAttrs sets the attributes of a device that differ from the wanted ones, and adds the gateway address.
func (t vxlanTunnel) syncLinkAttrs(link netlink.Link, wanted netlink.LinkAttrs) error {
	have := link.Attrs()
	if have.HardwareAddr.String() != wanted.HardwareAddr.String() {
		if err := t.handle.LinkSetHardwareAddr(link, wanted.HardwareAddr); err != nil {
			return err
		}
	}
	if have.MTU != wanted.MTU {
		if err := t.handle.LinkSetMTU(link, wanted.MTU); err != nil {
			return err
		}
	}
	if have.Flags&net.FlagUp == 0 {
		if err := t.handle.LinkSetUp(link); err != nil {
			return err
		}
	}
	return t.addGatewayAddress(link)
}

// addGatewayAddress gives a tunnel's device the gateway's address. Packets that the host sends through the tunnel or
// masquerades get that address, so that replies come back through the tunnel too.
func (k *kernel) addGatewayAddress(link netlink.Link) error {
	address := &netlink.Addr{IPNet: ipNet(singleIPPrefix(gateway(k.config.PodCIDR)))}
	if err := k.handle.AddrAdd(link, address); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("add address %s: %w", address, err)
	}
	return k.removeStaleGatewayAddresses(link)
}

// tunnelMTU returns the MTU of the link with the node's address, minus the tunnel's overhead.
func (t vxlanTunnel) tunnelMTU(self netip.Addr, hostNets hostNetworks) int {
	overhead := tunnelOverhead
	if !self.Is4() {
		overhead = tunnelOverheadV6
	}
	for _, a := range hostNets.addresses {
		if a.prefix.Addr() == self {
			return a.mtu - overhead
		}
	}
	return t.uplinkMTU() - overhead
}
