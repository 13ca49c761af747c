package docker

import (
	"fmt"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/network/sockets"
)

const dnsPort = 53

// checkHostPortsFree returns an error if forwarding a Pod's host ports would take them from a program on this node.
func checkHostPortsFree(p *corev1.Pod) error {
	wanted := hostPorts(p)
	if len(wanted) == 0 {
		return nil
	}
	listening, err := sockets.Listening()
	if err != nil {
		return err
	}
	for _, hostPort := range wanted {
		port := object.FormatPort(&corev1.ServicePort{Port: int32(hostPort.HostPort), Protocol: hostPort.Protocol})
		for _, s := range listening {
			if s.PortProtocol() != port || !overlaps(hostPort.HostIP, s.Address) {
				continue
			}
			owners, err := sockets.PortOwners(s.Address, map[string]bool{port: true})
			if err != nil {
				return err
			}
			isClusterDNS := s.Port == dnsPort && strings.HasPrefix(owners[port], "mainstay ") // it keeps its queries
			if object.IsPortConflict(owners[port]) && !isClusterDNS {
				const text = "host port %s is already in use by %s: use another port, or stop that program"
				return fmt.Errorf(text, port, object.Printable(owners[port]))
			}
		}
	}
	return nil
}

// overlaps reports whether a host port conflicts with a socket. Local stub resolvers, as at 127.0.0.53, do not count:
// most hosts have one, and could then run no DNS server.
func overlaps(hostIP, socket netip.Addr) bool {
	if hostIP.IsValid() && !hostIP.IsUnspecified() {
		return socket == hostIP || socket.IsUnspecified()
	}
	return !socket.IsLoopback() || socket == netip.AddrFrom4([4]byte{127, 0, 0, 1})
}
