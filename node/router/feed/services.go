package feed

import (
	"cmp"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/node/router"
)

// addBackendServices adds the Services that a Host's rules route to.
func addBackendServices(host *ingress.Host, to map[router.ServiceName]bool) {
	add := func(b *ingress.Backend) { to[router.ServiceName{Namespace: b.Namespace, Name: b.Service}] = true }
	for i := range host.Rules {
		rule := &host.Rules[i]
		for j := range rule.Backends {
			add(&rule.Backends[j])
			for k := range rule.Backends[j].Filters.Mirrors {
				add(&rule.Backends[j].Filters.Mirrors[k].Backend)
			}
		}
		for _, b := range rule.AuthBackends() {
			add(&b)
		}
		for j := range rule.Filters.Mirrors {
			add(&rule.Filters.Mirrors[j].Backend)
		}
	}
}

// lookUpService returns what a router needs to know about a Service. ok is false if the Service does not exist.
func lookUpService(n *nodeproto.Network, name router.ServiceName) (s router.Service, ok bool) {
	key := types.NamespacedName{Namespace: name.Namespace, Name: name.Name}
	svc := n.Services[key]
	if svc == nil {
		return s, false
	}
	s.ServiceName = name
	slices := n.EndpointSlicesOf(key)
	for _, slice := range slices {
		s.IsDown = s.IsDown || slice.Annotations[traffic.DownAnnotation] != ""
	}
	for i := range svc.Spec.Ports {
		port := &svc.Spec.Ports[i]
		if cmp.Or(port.Protocol, corev1.ProtocolTCP) != corev1.ProtocolTCP {
			continue
		}
		p := router.Port{Name: port.Name, Number: port.Port, Protocol: ptr.Deref(port.AppProtocol, "")}
		p.Endpoints, p.Terminating = endpointsOf(port.Name, slices)
		s.Ports = append(s.Ports, p)
	}
	return s, true
}

// endpointsOf returns the endpoints for new requests to a port, sorted: the ready endpoints or, if there are none, the
// terminating endpoints that are still serving. Services follow the same rule (KEP-1669). It also returns all
// terminating or paused endpoints that are not ready.
func endpointsOf(port string, all []*discoveryv1.EndpointSlice) (usable, terminating []netip.AddrPort) {
	var ready, serving []netip.AddrPort
	for _, s := range all {
		number := targetPort(s, port)
		if number == 0 {
			continue
		}
		paused := traffic.PausedAddresses(s)
		for i := range s.Endpoints {
			e := &s.Endpoints[i]
			if len(e.Addresses) == 0 {
				continue
			}
			address, err := netip.ParseAddr(e.Addresses[0])
			isReady := ptr.Deref(e.Conditions.Ready, true)
			switch {
			case err != nil:
			case isReady:
				ready = append(ready, netip.AddrPortFrom(address, number))
			case ptr.Deref(e.Conditions.Terminating, false), slices.Contains(paused, e.Addresses[0]):
				terminating = append(terminating, netip.AddrPortFrom(address, number))
				if ptr.Deref(e.Conditions.Serving, false) {
					serving = append(serving, netip.AddrPortFrom(address, number))
				}
			}
		}
	}
	if len(ready) == 0 {
		return sorted(serving), sorted(terminating)
	}
	ready = sorted(ready)
	isReused := func(address netip.AddrPort) bool { return slices.Contains(ready, address) }
	return ready, sorted(slices.DeleteFunc(terminating, isReused))
}

func sorted(addresses []netip.AddrPort) []netip.AddrPort {
	slices.SortFunc(addresses, netip.AddrPort.Compare)
	return slices.Compact(addresses)
}

// targetPort returns the port number to which s maps a Service's port, or 0.
func targetPort(s *discoveryv1.EndpointSlice, port string) uint16 {
	for _, p := range s.Ports {
		isTCP := ptr.Deref(p.Protocol, corev1.ProtocolTCP) == corev1.ProtocolTCP
		if isTCP && ptr.Deref(p.Name, "") == port && p.Port != nil {
			return uint16(*p.Port)
		}
	}
	return 0
}
