package podnet

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"syscall"

	"github.com/vishvananda/netlink"
)

const (
	// noPrefixRoute keeps the kernel from routing the whole range to the gateway's device, which leads nowhere.
	noPrefixRoute = 0x200 // IFA_F_NOPREFIXROUTE of linux/if_addr.h
	ipForward     = "/proc/sys/net/ipv4/ip_forward"
	// turnedOn is added to the alias of the gateway's device if the host did not forward before. Cleanup then turns
	// forwarding off again.
	turnedOn = " ip_forward=0"
)

var errNoRange = errors.New("no address range was given")

// gateway returns the node's own address in a range of Pods. Pods use it as their gateway, and see the host by it.
func gateway(pods netip.Prefix) netip.Addr { return pods.Masked().Addr().Next() }

// ensureGateway gives the host the gateway's address, turns on forwarding, and rejects packets to unused addresses of
// the range. The address is on a bridge without ports, since every kernel has bridges. No packet ever passes it.
func (n *Network) ensureGateway() error {
	if !n.config.Pods.IsValid() {
		return errNoRange
	}
	if n.pool == nil { // nothing was plugged yet
		if err := n.refuseOverlap(); err != nil {
			return err
		}
	}
	device, err := n.handle.LinkByName(n.names.gateway)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		device, err = n.makeGateway()
	}
	if err == nil {
		err = n.handle.LinkSetUp(device)
	}
	if err != nil {
		return fmt.Errorf("device %s: %w", n.names.gateway, err)
	}
	prefix := netip.PrefixFrom(gateway(n.config.Pods), n.config.Pods.Bits())
	own := &netlink.Addr{IPNet: ipNet(prefix), Flags: noPrefixRoute}
	if err := n.handle.AddrAdd(device, own); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("device %s: add address %s: %w", n.names.gateway, own, err)
	}
	return errors.Join(n.dropFormer(device), n.endRange(), n.forward(device))
}

// dropFormer removes the gateway's address in a range that the node had before. Another node may have that range now.
func (n *Network) dropFormer(device netlink.Link) error {
	held, err := n.addresses(device)
	if err != nil {
		return fmt.Errorf("list addresses of device %s: %w", n.names.gateway, err)
	}
	for _, a := range held {
		if is(a.IP, gateway(n.config.Pods)) || a.IP.IsLinkLocalUnicast() {
			continue
		}
		if err := n.handle.AddrDel(device, &a); err != nil && !errors.Is(err, syscall.EADDRNOTAVAIL) {
			return fmt.Errorf("device %s: remove address %s: %w", n.names.gateway, a.IPNet, err)
		}
	}
	return nil
}

func (n *Network) makeGateway() (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = n.names.gateway
	attrs.HardwareAddr = hardwareAddress(gateway(n.config.Pods))
	if err := n.handle.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	return n.handle.LinkByName(n.names.gateway)
}

// addresses lists a device's addresses of the range's family, or the host's if the device is nil.
func (n *Network) addresses(device netlink.Link) ([]netlink.Addr, error) {
	return dump(func() ([]netlink.Addr, error) {
		return n.handle.AddrList(device, familyOf(n.config.Pods.Addr()))
	})
}

// refuseOverlap returns an error if the host has other addresses or routes in the range, since only one of the two
// could be reached. It skips the check if the gateway already exists, because others may have added their addresses
// later.
func (n *Network) refuseOverlap() error {
	held, err := n.addresses(nil)
	if err != nil {
		return fmt.Errorf("list the host's addresses: %w", err)
	}
	device, err := n.handle.LinkByName(n.names.gateway)
	for _, a := range held {
		if err == nil && a.LinkIndex == device.Attrs().Index && is(a.IP, gateway(n.config.Pods)) {
			return nil
		}
	}
	around, err := n.scanHost()
	if err != nil {
		return err
	}
	return around.overlap("", n.config.Pods)
}

func familyOf(address netip.Addr) int {
	if address.Is4() {
		return netlink.FAMILY_V4
	}
	return netlink.FAMILY_V6
}

// forward turns on forwarding. If it was off, the device's alias records that.
func (n *Network) forward(device netlink.Link) error {
	changed, err := swapSysctl(ipForward, "0", "1")
	if err != nil || !changed {
		return err
	}
	if err := n.handle.LinkSetAlias(device, n.names.gateway+turnedOn); err != nil {
		return fmt.Errorf("label device %s: %w", n.names.gateway, err)
	}
	return nil
}

// swapSysctl sets a kernel parameter to the value to, but only if its current value is from.
func swapSysctl(path, from, to string) (changed bool, err error) {
	value, err := os.ReadFile(path)
	if err == nil && strings.TrimSpace(string(value)) == from {
		changed, err = true, os.WriteFile(path, []byte(to), 0)
	}
	if err != nil {
		return false, fmt.Errorf("set %s to %s: %w", path, to, err)
	}
	return changed, nil
}

// uplinkMTU returns the MTU of the link with the default route. Larger packets would be fragmented or lost.
func (n *Network) uplinkMTU() int {
	routes, err := n.listRoutes()
	if err != nil {
		return defaultMTU
	}
	for _, r := range routes {
		if prefix, ok := prefixOf(r.Dst); ok && prefix.Bits() > 0 || r.LinkIndex == 0 {
			continue
		}
		if link, err := n.handle.LinkByIndex(r.LinkIndex); err == nil {
			return link.Attrs().MTU
		}
	}
	return defaultMTU
}
