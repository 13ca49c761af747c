package node

import (
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// preferPublicSource is IPV6_PREFER_SRC_PUBLIC of linux/in6.h.
const preferPublicSource = 2

// HostIP returns the source address of this host's default route: that of IPv4, or else that of IPv6. It sends no
// packets.
func HostIP() netip.Addr {
	// Both addresses are reserved for documentation, so only a default route leads to them.
	if ip, ok := SourceAddress("udp", "192.0.2.1:9", "[2001:db8::1]:9"); ok {
		return ip
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1}) // without a network, this is the cluster's only node
}

// HasIPv4 reports whether this host has an IPv4 default route. Such a node is known by its IPv4 address.
func HasIPv4() bool {
	ip := HostIP()
	return ip.Is4() && !ip.IsLoopback()
}

// SourceAddress returns the first address from which this host reaches one of hostPorts, and which other hosts can use.
// network is "udp" or "udp4". It sends no packets to hostPorts.
func SourceAddress(network string, hostPorts ...string) (netip.Addr, bool) {
	dialer := net.Dialer{Control: preferStableAddress}
	for _, hostPort := range hostPorts {
		conn, err := dialer.Dial(network, hostPort)
		if err != nil {
			continue
		}
		from := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		conn.Close()
		if IsUsableAddress(from) {
			return from, true
		}
	}
	return netip.Addr{}, false
}

// IsUsableAddress reports whether other nodes can use an address of this host. A link-local IPv6 address would need the
// name of one of their links.
func IsUsableAddress(ip netip.Addr) bool {
	return !ip.IsLoopback() && (ip.Is4() || ip.IsGlobalUnicast())
}

// preferStableAddress keeps an IPv6 socket from choosing a temporary address, which expires within days.
func preferStableAddress(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// This fails for an IPv4 socket, which has no need of it.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferPublicSource)
	})
}
