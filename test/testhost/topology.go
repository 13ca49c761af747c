package testhost

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

// ipv6Address returns the IPv6 address that goes with one of a site's IPv4 addresses.
func ipv6Address(ipv4 netip.Addr) netip.Addr {
	b := ipv4.As4()
	return netip.MustParseAddr(fmt.Sprintf("fd99:%d::%d", b[2], b[3]))
}

// GatewayIPv6 gives the test process an IPv6 address on the network, and returns it.
func (n *Network) GatewayIPv6(t testing.TB) netip.Addr {
	t.Helper()
	address := ipv6Address(n.Gateway())
	run(t, "ip", "addr", "replace", address.String()+"/64", "dev", n.site.name, "nodad")
	return address
}

// AddIPv6 gives the host an IPv6 address on its network, and returns it.
func (h *Host) AddIPv6(t testing.TB) netip.Addr {
	t.Helper()
	address := ipv6Address(h.IP)
	h.Run(t, "ip", "addr", "replace", address.String()+"/64", "dev", "eth0", "nodad")
	return address
}

// UseOnlyIPv6 replaces the host's IPv4 address by an IPv6 address, also in IP.
func (h *Host) UseOnlyIPv6(t testing.TB) {
	t.Helper()
	h.IP = h.AddIPv6(t)
	h.Run(t, "ip", "-4", "addr", "flush", "dev", "eth0")
}

// NAT is a home router with one host behind it. It forwards no port, and chooses source ports at random.
type NAT struct {
	Router *Host // has no engine; its IP is the public address
	Host   *Host // nothing outside can reach its IP
}

// NAT adds a router, and behind it a host without a running engine. private is the host's address in a /24, whose first
// address is the router's. Not safe for concurrent use.
func (n *Network) NAT(t testing.TB, private netip.Addr) NAT {
	t.Helper()
	router := n.BareHost(t)
	n.hosts++
	h := n.site.host(t, n.hosts)
	h.IP = private
	gateway := netip.PrefixFrom(private, 24).Masked().Addr().Next().String()
	run(t, "ip", "netns", "add", h.Name)
	run(t, "ip", "link", "add", "lan", "netns", router.Name, "type", "veth", "peer", "name", "eth0", "netns", h.Name)
	for _, command := range []string{
		"ip addr add " + gateway + "/24 dev lan",
		"ip link set lan up",
		"sysctl -qw net.ipv4.ip_forward=1",
		"nft add table ip nat",
		"nft add chain ip nat out { type nat hook postrouting priority 100 ; }",
		"nft add rule ip nat out oifname eth0 masquerade fully-random",
	} {
		router.runLine(t, command)
	}
	for _, command := range []string{
		"ip link set lo up",
		"ip addr add " + private.String() + "/24 dev eth0",
		"ip link set eth0 up",
		"ip route add default via " + gateway,
	} {
		h.runLine(t, command)
	}
	return NAT{Router: router, Host: h}
}

// Renumber gives a host another address on the network, as an ISP does with a home router. Not safe for concurrent use.
func (n *Network) Renumber(t testing.TB, h *Host) {
	t.Helper()
	n.hosts++
	h.runLine(t, "ip addr del "+h.IP.String()+"/24 dev eth0")
	h.IP = n.site.address(n.hosts)
	h.runLine(t, "ip addr add "+h.IP.String()+"/24 dev eth0")
}

// runLine runs a command whose arguments are separated by spaces.
func (h *Host) runLine(t testing.TB, command string) {
	t.Helper()
	args := strings.Fields(command)
	h.Run(t, args[0], args[1:]...)
}
