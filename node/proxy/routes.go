package proxy

import (
	"cmp"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
)

// frontend is what a client connects to.
type frontend struct {
	address  netip.Addr // zero: every address of the node but loopback
	protocol string     // "tcp" or "udp"; "" with port 0: the address as a whole
	port     uint16
}

// keep says which clients keep their address on the way to an endpoint. The others are masqueraded, so that answers
// from other nodes come back through this one.
type keep string

const (
	keepPods keep = "pods"
	keepNone keep = "none"
	keepAll  keep = "all"
)

// target is where new connections to a frontend go.
type target struct {
	keep      keep
	endpoints []netip.AddrPort
}

// route describes everything that is done for one frontend.
type route struct {
	frontend
	target
	// inside is the target for Pods and the node itself, or nil if they have the same target as other clients.
	inside *target
	// refusal is what happens to a connection if there is no endpoint: drop, or the chain that answers with a reset or
	// an ICMP message.
	refusal string
	// affinity is how many seconds a client sticks to its endpoint; 0 means no session affinity.
	affinity int32
	name     string     // identifies the Service's port; all its frontends share their clients' endpoints
	outside  bool       // the frontend is a port of the node or an external address
	known    []endpoint // all endpoints, usable or not
	// yields marks a port that a LoadBalancer has on all nodes. Any other user of the port on this node takes
	// precedence.
	yields bool
	// admits lists the source ranges that may connect; nil allows all clients.
	admits []netip.Prefix
}

// routesOf returns a Service's routes on a node, in a fixed order. A Service without a cluster address has none.
func routesOf(svc *corev1.Service, slices []*discoveryv1.EndpointSlice, node string) []route {
	if svc == nil || svc.Spec.Type == corev1.ServiceTypeExternalName {
		return nil
	}
	address, err := netip.ParseAddr(svc.Spec.ClusterIP)
	if err != nil || !address.Is4() {
		return nil // headless, or not allocated yet
	}
	routes := []route{{frontend: frontend{address: address}}}
	if own, err := netip.ParseAddr(object.BalancerOf(svc).Address); err == nil && own.Is4() {
		routes = append(routes, route{frontend: frontend{address: own}})
	}
	for i := range svc.Spec.Ports {
		port := &svc.Spec.Ports[i]
		routes = append(routes, portRoutes(svc, port, address, endpointsOf(port, slices, node))...)
	}
	return routes
}

// portRoutes returns the routes of one port: for its cluster address, its external addresses and its node port.
func portRoutes(svc *corev1.Service, port *corev1.ServicePort, address netip.Addr, known []endpoint) []route {
	base := route{name: svc.Namespace + "/" + svc.Name + ":" + port.Name, affinity: affinityOf(svc), known: known}
	base.protocol = strings.ToLower(string(cmp.Or(port.Protocol, corev1.ProtocolTCP)))
	everywhere := usable(known)
	here := usable(onNode(known))

	cluster := base
	cluster.address = address
	cluster.port = uint16(port.Port)
	cluster.target = target{keepPods, everywhere}
	if ptr.Deref(svc.Spec.InternalTrafficPolicy, "") == corev1.ServiceInternalTrafficPolicyLocal {
		cluster.endpoints = here
	}
	routes := []route{cluster.refuse(everywhere)}

	outside := base
	outside.outside = true
	outside.target = target{keepNone, everywhere}
	if svc.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal {
		outside.target = target{keepAll, here}
		outside.inside = &target{keepPods, everywhere}
	}
	for _, text := range svc.Spec.ExternalIPs {
		if ip, err := netip.ParseAddr(text); err == nil && ip.Is4() {
			outside.address = ip
			outside.port = uint16(port.Port)
			routes = append(routes, outside.refuse(everywhere))
		}
	}
	if port.NodePort != 0 && svc.Spec.Type != corev1.ServiceTypeClusterIP {
		outside.address = netip.Addr{}
		outside.port = uint16(port.NodePort)
		routes = append(routes, outside.refuse(everywhere))
	}
	if balanced, ok := balancerRoute(svc, port, outside); ok {
		routes = append(routes, balanced.refuse(everywhere))
	}
	return routes
}

// refuse sets the refusal of a route without endpoints. Clients are told at once if the Service has none anywhere. If
// only this node has none (traffic policy Local), packets are dropped, as in Kubernetes.
func (r route) refuse(everywhere []netip.AddrPort) route {
	switch {
	case r.yields: // the node itself refuses what is not translated
	case r.admits != nil && len(everywhere) > 0:
		r.refusal = drop // for clients outside the allowed ranges
	case len(r.endpoints) > 0:
	case len(everywhere) > 0:
		r.refusal = drop
	default:
		r.refusal = chainReject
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
