package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/mainstay-cluster/mainstay/node"
)

// advertiseAddress returns the host:port at which others reach the API. In order of preference, it uses the configured
// address, the listener's address, or this host's address.
func advertiseAddress(configured string, listener net.Listener) (string, error) {
	addr := listener.Addr().(*net.TCPAddr)
	if configured != "" {
		host, port, err := net.SplitHostPort(configured)
		if err != nil || host == "" || port == "" {
			return "", errors.New("--advertise must be the HOST:PORT at which others reach this server, " +
				"with an IPv6 address in brackets")
		}
		return configured, nil
	}
	host := addr.IP.String()
	if addr.IP.IsUnspecified() {
		host = node.HostIP().String()
	}
	return net.JoinHostPort(host, fmt.Sprint(addr.Port)), nil
}

// advertiseAddressForIP returns ip with the port from listen, for an API that listens on all addresses. It returns ""
// if ip is zero, or if listen has a specific address or no fixed port.
func advertiseAddressForIP(ip netip.Addr, listen string) string {
	host, port, err := net.SplitHostPort(listen)
	if !ip.IsValid() || err != nil || port == "0" || host != "" && !net.ParseIP(host).IsUnspecified() {
		return ""
	}
	return net.JoinHostPort(ip.String(), port)
}

// nodeIP returns the IP address of the node that runs in the server's process. In order of preference, it uses the
// configured address, the local address at which others reach the server, or the address of the default route. A
// host with both families uses IPv4.
func nodeIP(ctx context.Context, cfg Config) netip.Addr {
	if cfg.NodeIP.IsValid() {
		return cfg.NodeIP
	}
	localIPv4 := slices.DeleteFunc(localAddresses(), netip.Addr.Is6)
	if ip, ok := findLocalIP(ctx, localIPv4, cfg.Advertise, cfg.Listen); ok {
		return ip
	}
	if ip, ok := findLocalIP(ctx, localAddresses(), cfg.Advertise, cfg.Listen); ok && !node.HasIPv4() {
		return ip
	}
	return node.HostIP()
}

// findLocalIP returns the first local address that one of hostPorts resolves to. There may be none, because a host:port
// may point to a load balancer or a NAT gateway.
func findLocalIP(ctx context.Context, local []netip.Addr, hostPorts ...string) (netip.Addr, bool) {
	for _, hostPort := range hostPorts {
		host, _, _ := net.SplitHostPort(hostPort)
		found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // none for an empty or unknown host
		for _, ip := range found {
			if isNodeIP(ip.Unmap(), local) {
				return ip.Unmap(), true
			}
		}
	}
	return netip.Addr{}, false
}

// isNodeIP reports whether ip is one of the local addresses and is usable by other nodes.
func isNodeIP(ip netip.Addr, local []netip.Addr) bool {
	return node.IsUsableAddress(ip) && slices.Contains(local, ip)
}

// localAddresses returns the addresses of this host.
func localAddresses() (local []netip.Addr) {
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			local = append(local, prefix.Addr())
		}
	}
	return local
}

// reachableAddress returns the host:port at which clients on this host reach listener.
func reachableAddress(listener net.Listener) string {
	addr := listener.Addr().(*net.TCPAddr)
	if addr.IP.IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", fmt.Sprint(addr.Port))
	}
	return addr.String()
}

// podEndpoint returns the ip:port at which Pods reach the API. That is the advertised address if it is an IP address,
// and otherwise the listener's address. It returns "" if the API is reachable only from this host.
func podEndpoint(advertise string, listener net.Listener) string {
	if endpoint, err := netip.ParseAddrPort(advertise); err == nil {
		if endpoint.Addr().IsLoopback() {
			return ""
		}
		return endpoint.String()
	}
	endpoint := listener.Addr().(*net.TCPAddr).AddrPort()
	ip := endpoint.Addr().Unmap()
	if ip.IsUnspecified() {
		ip = node.HostIP()
	}
	return netip.AddrPortFrom(ip, endpoint.Port()).String()
}

// certificateHosts lists the names and addresses by which clients may reach the API, for the server's certificate.
func certificateHosts(listener net.Listener, advertise string) []string {
	names := []string{"localhost", "127.0.0.1", "::1"}
	if host, _, err := net.SplitHostPort(advertise); err == nil {
		names = append(names, host)
	}
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	if ip := listener.Addr().(*net.TCPAddr).IP; !ip.IsUnspecified() {
		return append(names, ip.String())
	}
	for _, ip := range localAddresses() {
		names = append(names, ip.String())
	}
	return names
}
