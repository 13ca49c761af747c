package servicenat

import (
	"cmp"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// frontend is what a client connects to.
type frontend struct {
	address  netip.Addr // zero: all node addresses except loopback
	protocol string     // "tcp" or "udp"; "" with port 0: the address as a whole
	port     uint16
}

// yields reports whether the frontend is a port of the node itself. Any other user of that port takes precedence.
func (f frontend) yields() bool { return !f.address.IsValid() }

// sourcePolicy says which clients keep their address on the way to an endpoint. All other clients are masqueraded, so
// that replies from other nodes come back through this node.
type sourcePolicy string

const (
	preservePodSource sourcePolicy = "pods"
	masqueradeAll     sourcePolicy = "none"
	preserveSource    sourcePolicy = "all"
)

// target is where new connections to a frontend go.
type target struct {
	source    sourcePolicy
	endpoints []netip.AddrPort
}

// route describes everything that is done for one frontend.
type route struct {
	frontend
	target
	// inside is the target for Pods and the node itself, or nil if they have the same target as other clients.
	inside *target
	// noEndpointAction is what happens to a connection if there is no endpoint: drop, or the chain that replies with a
	// reset or an ICMP message.
	noEndpointAction string
	// affinity is how many seconds a client sticks to its endpoint; 0 means no session affinity.
	affinity     int32
	name         string     // identifies the Service's port; all its frontends share one affinity state
	outside      bool       // the frontend is a port of the node or an external address
	allEndpoints []endpoint // all endpoints, usable or not
	// balancerPort marks a port that a LoadBalancer has on all nodes.
	balancerPort bool
	// sourceRanges lists the source ranges that may connect; nil allows all clients.
	sourceRanges []netip.Prefix
}

// routesOf is like routesInZone, for a node that is in no zone.
func routesOf(svc *corev1.Service, slices []*discoveryv1.EndpointSlice, node string) []route {
	return routesInZone(svc, slices, node, "")
}

// routesInZone returns a Service's routes on a node, in a fixed order. A Service without a ClusterIP has none.
func routesInZone(svc *corev1.Service, slices []*discoveryv1.EndpointSlice, node, zone string) []route {
	if svc == nil || svc.Spec.Type == corev1.ServiceTypeExternalName {
		return nil
	}
	address, err := netip.ParseAddr(svc.Spec.ClusterIP)
	if err != nil || !address.Is4() {
		return nil // headless, or not allocated yet
	}
	routes := []route{{frontend: frontend{address: address}}}
	if balancerIP, err := netip.ParseAddr(traffic.BalancerOf(svc).Address); err == nil && balancerIP.Is4() {
		routes = append(routes, route{frontend: frontend{address: balancerIP}})
	}
	for i := range svc.Spec.Ports {
		port := &svc.Spec.Ports[i]
		endpoints := endpointsOf(port, slices, node)
		routes = append(routes, portRoutes(svc, port, address, endpoints, preferredEndpoints(endpoints, node, zone))...)
	}
	return routes
}

// portRoutes returns the routes of one port: for its ClusterIP, its external IPs and its node port.
// clusterWide are the endpoints for connections that need not stay on the node.
func portRoutes(
	svc *corev1.Service, port *corev1.ServicePort, clusterIP netip.Addr, all []endpoint, clusterWide []netip.AddrPort,
) []route {
	base := route{
		name:         svc.Namespace + "/" + svc.Name + ":" + port.Name,
		affinity:     affinityOf(svc),
		allEndpoints: all,
	}
	base.protocol = strings.ToLower(string(cmp.Or(port.Protocol, corev1.ProtocolTCP)))
	local := usableEndpoints(localEndpoints(all))

	cluster := base
	cluster.address = clusterIP
	cluster.port = uint16(port.Port)
	cluster.target = target{preservePodSource, clusterWide}
	if ptr.Deref(svc.Spec.InternalTrafficPolicy, "") == corev1.ServiceInternalTrafficPolicyLocal {
		cluster.endpoints = local
	}
	routes := []route{cluster.withNoEndpointAction(clusterWide)}

	outside := base
	outside.outside = true
	outside.target = target{masqueradeAll, clusterWide}
	if svc.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal {
		outside.target = target{preserveSource, local}
		outside.inside = &target{preservePodSource, clusterWide}
	}
	for _, text := range svc.Spec.ExternalIPs {
		if ip, err := netip.ParseAddr(text); err == nil && ip.Is4() {
			outside.address = ip
			outside.port = uint16(port.Port)
			routes = append(routes, outside.withNoEndpointAction(clusterWide))
		}
	}
	if port.NodePort != 0 && svc.Spec.Type != corev1.ServiceTypeClusterIP {
		outside.address = netip.Addr{}
		outside.port = uint16(port.NodePort)
		routes = append(routes, outside.withNoEndpointAction(clusterWide))
	}
	if balancer, ok := loadBalancerRoute(svc, port, outside); ok {
		routes = append(routes, balancer.withNoEndpointAction(clusterWide))
	}
	return routes
}

// withNoEndpointAction sets the action for a route without endpoints. If the Service has no endpoints at all, clients
// are rejected immediately. If it only lacks endpoints on this node (traffic policy Local), packets are dropped, as in
// Kubernetes.
func (r route) withNoEndpointAction(clusterWide []netip.AddrPort) route {
	switch {
	case r.balancerPort: // the node itself refuses what is not translated
	case r.sourceRanges != nil && len(clusterWide) > 0:
		r.noEndpointAction = actionDrop // for clients outside the allowed ranges
	case len(r.endpoints) > 0:
	case len(clusterWide) > 0:
		r.noEndpointAction = actionDrop
	default:
		r.noEndpointAction = chainReject
	}
	return r
}

// defaultAffinity is Kubernetes' default timeout of sessionAffinity ClientIP.
const defaultAffinity = corev1.DefaultClientIPServiceAffinitySeconds

func affinityOf(svc *corev1.Service) int32 {
	if svc.Spec.SessionAffinity != corev1.ServiceAffinityClientIP {
		return 0
	}
	if c := svc.Spec.SessionAffinityConfig; c != nil && c.ClientIP != nil {
		return ptr.Deref(c.ClientIP.TimeoutSeconds, defaultAffinity)
	}
	return defaultAffinity
}
