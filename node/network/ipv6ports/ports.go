package ipv6ports

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
	"github.com/mainstay-cluster/mainstay/node/network/servicenat"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// portsOf returns the IPv6 ports of a node, in a fixed order. As with IPv4, host ports take precedence over Services.
func portsOf(n *nodeproto.Network, node string, pods []runtime.Pod) (ports []relay.Port) {
	policies := indexPolicies(n.Policies)
	taken := map[relay.Frontend]bool{}
	for _, p := range append(hostPorts(pods, policies), servicePorts(n, node, policies)...) {
		if !taken[p.Frontend] && len(p.Clients) > 0 {
			ports = append(ports, p)
		}
		taken[p.Frontend] = true
	}
	return ports
}

// hostPorts returns the host ports of running Pods that are meant for IPv6.
func hostPorts(pods []runtime.Pod, policies policyIndex) (ports []relay.Port) {
	for _, p := range pods {
		if !p.Sandbox.Running || !p.Sandbox.IP.IsValid() || p.Pod.Spec.HostNetwork {
			continue
		}
		for c := range podspec.Containers(&p.Pod.Spec) {
			for _, port := range c.Ports {
				if hostport.AcceptsIPv6(port) {
					ports = append(ports, hostPort(port, p.Sandbox.IP, policies))
				}
			}
		}
	}
	return ports
}

func hostPort(port corev1.ContainerPort, pod netip.Addr, policies policyIndex) relay.Port {
	frontend := relay.Frontend{Protocol: cmp.Or(port.Protocol, corev1.ProtocolTCP), Number: uint16(port.HostPort)}
	if address, err := netip.ParseAddr(port.HostIP); err == nil && !address.IsUnspecified() {
		frontend.Address = address
	}
	target := policies.target(netip.AddrPortFrom(pod, uint16(port.ContainerPort)), frontend.Protocol)
	return relay.Port{Frontend: frontend, Clients: anyone, Targets: []relay.Target{target}}
}

// servicePorts returns the node ports of Services, and the ports that LoadBalancers have on all nodes.
func servicePorts(n *nodeproto.Network, node string, policies policyIndex) (ports []relay.Port) {
	for _, name := range exposedServices(n) {
		svc := n.Services[name]
		for _, p := range servicenat.PortsOnNode(svc, n.EndpointSlicesOf(name), node, n.Peers[node].Zone) {
			port := relay.Port{
				Frontend: relay.Frontend{Protocol: p.Protocol, Number: p.Number},
				Clients:  anyone,
				Sticky:   svc.Spec.SessionAffinity == corev1.ServiceAffinityClientIP,
			}
			if p.IsBalancer {
				port.Clients = clientsIn(traffic.IPv6SourceRanges(svc))
			}
			for _, endpoint := range p.Endpoints {
				port.Targets = append(port.Targets, policies.target(endpoint, p.Protocol))
			}
			ports = append(ports, port)
		}
	}
	return ports
}

// exposedServices returns the sorted names of the Services that may have ports on the nodes.
func exposedServices(n *nodeproto.Network) (names []types.NamespacedName) {
	for name, svc := range n.Services {
		if svc.Spec.Type == corev1.ServiceTypeNodePort || svc.Spec.Type == corev1.ServiceTypeLoadBalancer {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, compareNames)
	return names
}

func compareNames(a, b types.NamespacedName) int {
	return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
}

func clientsIn(prefixes []netip.Prefix) (clients relay.Clients) {
	for _, p := range prefixes {
		clients = append(clients, relay.Range{Prefix: p})
	}
	return clients
}
