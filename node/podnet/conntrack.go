package podnet

import (
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"
)

// A connection keeps the translation of its first packet as long as packets come, and UDP connections never close. A
// client that keeps sending to a host port would reach its former Pod for ever, or nothing. The functions here remove
// such connections from the kernel's table.

// flows selects UDP connections in the kernel's table.
type flows func(netlink.ConntrackFlow) bool

// MatchConntrackFlow implements netlink.CustomConntrackFilter.
func (f flows) MatchConntrackFlow(flow *netlink.ConntrackFlow) bool {
	return flow.Forward.Protocol == syscall.IPPROTO_UDP && f(*flow)
}

// endTranslated removes UDP connections that were translated to one of these addresses.
func (r *rules) endTranslated(addresses map[netip.Addr]bool) error {
	return r.forget(func(f netlink.ConntrackFlow) bool {
		address, ok := netip.AddrFromSlice(f.Reverse.SrcIP)
		return ok && addresses[address.Unmap()] && !is(f.Forward.DstIP, address.Unmap())
	})
}

// endOthers removes UDP connections to these host ports that do not lead to address, the ports' new target. Such
// connections lead to the host itself or to a dead Pod.
func (r *rules) endOthers(address netip.Addr, ports []HostPort) error {
	udp := map[uint16]bool{}
	for _, p := range ports {
		if p.Protocol == corev1.ProtocolUDP {
			udp[p.HostPort] = true
		}
	}
	if len(udp) == 0 {
		return nil
	}
	addresses, err := dump(func() ([]netlink.Addr, error) { return r.handle.AddrList(nil, netlink.FAMILY_V4) })
	if err != nil {
		return fmt.Errorf("list the host's addresses: %w", err)
	}
	own := map[string]bool{}
	for _, a := range addresses {
		own[a.IP.String()] = true
	}
	return r.forget(func(f netlink.ConntrackFlow) bool {
		return udp[f.Forward.DstPort] && own[f.Forward.DstIP.String()] && !is(f.Reverse.SrcIP, address)
	})
}

// forget removes connections from the kernel's table.
func (r *rules) forget(which flows) error {
	if _, err := r.handle.ConntrackDeleteFilters(netlink.ConntrackTable, netlink.FAMILY_V4, which); err != nil {
		return fmt.Errorf("forget UDP connections: %w", err)
	}
	return nil
}

func is(ip net.IP, address netip.Addr) bool {
	other, ok := netip.AddrFromSlice(ip)
	return ok && other.Unmap() == address
}
