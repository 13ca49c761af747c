package servicenat

import (
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

// PortOnNode is a port that a Service has at all addresses of a node.
type PortOnNode struct {
	Protocol   corev1.Protocol
	Number     uint16
	IsBalancer bool             // it is no node port, so loadBalancerSourceRanges apply
	Endpoints  []netip.AddrPort // where new connections from outside the cluster go
}

// PortsOnNode returns the ports that a Proxy forwards for a Service at all addresses of a node.
func PortsOnNode(svc *corev1.Service, slices []*discoveryv1.EndpointSlice, node, zone string) (ports []PortOnNode) {
	for _, r := range routesInZone(svc, slices, node, zone) {
		if r.yields() {
			ports = append(ports, PortOnNode{
				Protocol:   corev1.Protocol(strings.ToUpper(r.protocol)),
				Number:     r.port,
				IsBalancer: r.balancerPort,
				Endpoints:  r.endpoints,
			})
		}
	}
	return ports
}
