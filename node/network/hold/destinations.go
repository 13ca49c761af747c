package hold

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/node/network/sockets"
)

// destinations is where new connections wait.
type destinations struct {
	frontends map[netip.AddrPort]bool // as the client names them
	nodePorts map[uint16]bool         // at all addresses of the node, except balancers
	balancers map[netip.Addr]bool     // the addresses of LoadBalancers, which the node may announce
	pods      map[netip.AddrPort]bool // after any redirect, and only for clients
	clients   netip.Prefix            // the node's Pods
}

func newDestinations() destinations {
	return destinations{
		frontends: map[netip.AddrPort]bool{},
		nodePorts: map[uint16]bool{},
		balancers: map[netip.Addr]bool{},
		pods:      map[netip.AddrPort]bool{},
	}
}

func (d destinations) isEmpty() bool { return len(d.frontends)+len(d.nodePorts)+len(d.pods) == 0 }

// podAddresses returns the addresses to which the names of a Compose service lead, or have led.
func podAddresses(n *nodeproto.Network, key types.NamespacedName, r traffic.Replacement) []netip.Addr {
	if !dockeropts.HasServiceNames(n.Services[key]) {
		return nil
	}
	addresses := slices.Clone(r.Addresses)
	for slice := range n.SelectedSlices(key) {
		for _, e := range slice.Endpoints {
			addresses = append(addresses, parseIPv4(e.Addresses...)...)
		}
	}
	podRange, _ := netip.ParsePrefix(n.Ranges.Pods) // a zero range contains nothing
	return slices.DeleteFunc(addresses, func(a netip.Addr) bool { return !podRange.Contains(a) })
}

func (d destinations) addPods(addresses []netip.Addr, port int32) {
	for _, address := range addresses {
		d.pods[netip.AddrPortFrom(address, uint16(port))] = true
	}
}

// addService adds every way to a port of a Service. At the node's own addresses, a Service yields to any process that
// listens there, so that process keeps its clients (P12).
func (d destinations) addService(svc *corev1.Service, number int32, listening []sockets.Socket) {
	isAwaited := func(p corev1.ServicePort) bool { return p.Port == number && p.Protocol == corev1.ProtocolTCP }
	i := slices.IndexFunc(svc.Spec.Ports, isAwaited)
	if i < 0 {
		return
	}
	port, balancer := &svc.Spec.Ports[i], traffic.BalancerOf(svc)
	addresses := parseIPv4(svc.Spec.ClusterIP, balancer.Address)
	if len(usersOf(number, listening)) == 0 {
		addresses = append(addresses, parseIPv4(svc.Spec.ExternalIPs...)...)
		if slices.Contains(balancer.Ports, traffic.FormatPort(port)) {
			d.nodePorts[uint16(number)] = true
		}
	}
	for _, address := range addresses {
		d.frontends[netip.AddrPortFrom(address, uint16(number))] = true
	}
	others := slices.DeleteFunc(usersOf(port.NodePort, listening), netip.Addr.IsLoopback) // the agent relays from there
	if port.NodePort != 0 && len(others) == 0 {
		d.nodePorts[uint16(port.NodePort)] = true
	}
}

// usersOf returns the addresses at which processes listen on a TCP port.
func usersOf(port int32, listening []sockets.Socket) (addresses []netip.Addr) {
	for _, s := range listening {
		if s.Protocol == "tcp" && int32(s.Port) == port {
			addresses = append(addresses, s.Address)
		}
	}
	return addresses
}

func (d destinations) addHostPort(p traffic.AwaitedPort) {
	address, err := netip.ParseAddr(p.HostIP)
	switch {
	case err != nil || address.IsUnspecified():
		d.nodePorts[uint16(p.Number)] = true
	case address.Is4():
		d.frontends[netip.AddrPortFrom(address, uint16(p.Number))] = true
	}
}

func (d destinations) addBalancers(n *nodeproto.Network) {
	if len(d.nodePorts) == 0 {
		return
	}
	for _, svc := range n.Services {
		for _, address := range parseIPv4(traffic.BalancerOf(svc).Address) {
			d.balancers[address] = true
		}
	}
}

// parseIPv4 skips the texts that are no IPv4 addresses.
func parseIPv4(texts ...string) (addresses []netip.Addr) {
	for _, text := range texts {
		if address, err := netip.ParseAddr(text); err == nil && address.Is4() {
			addresses = append(addresses, address)
		}
	}
	return addresses
}
