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

// noPrefixRoute keeps the kernel from routing the whole range to the gateway's device, which has no ports.
const noPrefixRoute = 0x200 // IFA_F_NOPREFIXROUTE of linux/if_addr.h

var errNoPodCIDR = errors.New("no Pod CIDR is configured")

// gateway returns the node's own address in a Pod CIDR. The address is the Pods' gateway, and the source address of
// traffic from the host.
func gateway(pods netip.Prefix) netip.Addr { return pods.Masked().Addr().Next() }

// ensureGateway gives the host the gateway's address, and rejects packets to unused addresses of the Pod CIDR. The
// address is on a bridge without ports, since every kernel has bridges. No packet ever passes through the bridge.
func (k *kernel) ensureGateway() error {
	device, err := k.handle.LinkByName(k.names.gateway)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		device, err = k.createGateway()
	}
	if err == nil {
		err = k.handle.LinkSetUp(device)
	}
	if err != nil {
		return fmt.Errorf("device %s: %w", k.names.gateway, err)
	}
	prefix := netip.PrefixFrom(gateway(k.config.PodCIDR), k.config.PodCIDR.Bits())
	address := &netlink.Addr{IPNet: ipNet(prefix), Flags: noPrefixRoute}
	if err := k.handle.AddrAdd(device, address); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("device %s: add address %s: %w", k.names.gateway, address, err)
	}
	return errors.Join(k.removeStaleGatewayAddresses(device), k.ensureUnreachableRoute())
}

// removeStaleGatewayAddresses removes the gateway address of the node's previous Pod CIDR. That CIDR may now belong to
// another node.
func (k *kernel) removeStaleGatewayAddresses(device netlink.Link) error {
	addresses, err := k.listAddresses(device)
	if err != nil {
		return fmt.Errorf("list addresses of device %s: %w", k.names.gateway, err)
	}
	for _, a := range addresses {
		if ipEqual(a.IP, gateway(k.config.PodCIDR)) || a.IP.IsLinkLocalUnicast() {
			continue
		}
		if err := k.handle.AddrDel(device, &a); err != nil && !errors.Is(err, syscall.EADDRNOTAVAIL) {
			return fmt.Errorf("device %s: remove address %s: %w", k.names.gateway, a.IPNet, err)
		}
	}
	return nil
}

func (k *kernel) createGateway() (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = k.names.gateway
	attrs.HardwareAddr = macForIP(gateway(k.config.PodCIDR))
	if err := k.handle.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	return k.handle.LinkByName(k.names.gateway)
}

// listAddresses lists a device's addresses in the IP family of the Pod CIDR. If device is nil, it lists the addresses
// of all devices.
func (k *kernel) listAddresses(device netlink.Link) ([]netlink.Addr, error) {
	return dump(func() ([]netlink.Addr, error) {
		return k.handle.AddrList(device, familyOf(k.config.PodCIDR.Addr()))
	})
}

// checkOverlap returns an error if the host has other addresses or routes in the Pod CIDR, since either those addresses
// or the Pods would be unreachable. It skips the check if the gateway already exists, because other software may have
// added its addresses later.
func (k *kernel) checkOverlap() error {
	addresses, err := k.listAddresses(nil)
	if err != nil {
		return fmt.Errorf("list the host's addresses: %w", err)
	}
	device, err := k.handle.LinkByName(k.names.gateway)
	for _, a := range addresses {
		if err == nil && a.LinkIndex == device.Attrs().Index && ipEqual(a.IP, gateway(k.config.PodCIDR)) {
			return nil
		}
	}
	hostNets, err := k.scanHost()
	if err != nil {
		return err
	}
	return hostNets.checkOverlap("", k.config.PodCIDR)
}

func familyOf(address netip.Addr) int {
	if address.Is4() {
		return netlink.FAMILY_V4
	}
	return netlink.FAMILY_V6
}

// swapSysctl sets a kernel parameter to newValue, but only if its current value is oldValue.
func swapSysctl(path, oldValue, newValue string) (changed bool, err error) {
	value, err := os.ReadFile(path)
	if err == nil && strings.TrimSpace(string(value)) == oldValue {
		changed, err = true, os.WriteFile(path, []byte(newValue), 0)
	}
	if err != nil {
		return false, fmt.Errorf("set %s to %s: %w", path, newValue, err)
	}
	return changed, nil
}

// uplinkMTU returns the MTU of the link with the default route. Larger packets would be fragmented or lost.
func (k *kernel) uplinkMTU() int {
	routes, err := k.listRoutes()
	if err != nil {
		return defaultMTU
	}
	for _, r := range routes {
		if prefix, ok := prefixOf(r.Dst); ok && prefix.Bits() > 0 || r.LinkIndex == 0 {
			continue
		}
		if link, err := k.handle.LinkByIndex(r.LinkIndex); err == nil {
			return link.Attrs().MTU
		}
	}
	return defaultMTU
}
