package servicenat

import (
	"cmp"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// endpoint is one address and port behind a Service's port.
type endpoint struct {
	address     netip.AddrPort
	local       bool // the endpoint runs on this node
	ready       bool
	serving     bool
	terminating bool
	starting    bool // see traffic.StartingAnnotation
	external    bool // the endpoint belongs to no node, so it is not a Pod
	hints       discoveryv1.EndpointHints
}

// endpointsOf returns the endpoints of one port of a Service, sorted by address. An address in several EndpointSlices
// counts once.
func endpointsOf(port *corev1.ServicePort, endpointSlices []*discoveryv1.EndpointSlice, node string) []endpoint {
	var found []endpoint
	for _, s := range endpointSlices {
		number, ok := endpointPort(s, port)
		if !ok || s.AddressType != discoveryv1.AddressTypeIPv4 {
			continue
		}
		starting, paused := traffic.StartingAddresses(s), traffic.PausedAddresses(s)
		for i := range s.Endpoints {
			if e, ok := parseEndpoint(&s.Endpoints[i], number, node); ok {
				e.starting = slices.Contains(starting, s.Endpoints[i].Addresses[0])
				if slices.Contains(paused, s.Endpoints[i].Addresses[0]) { // it serves until its connections are held
					e.serving, e.terminating = true, true
				}
				found = append(found, e)
			}
		}
	}
	postponeStarting(found)
	slices.SortStableFunc(found, func(a, b endpoint) int { return a.address.Compare(b.address) })
	return slices.CompactFunc(found, func(a, b endpoint) bool { return a.address == b.address })
}

// postponeStarting marks the endpoints that do not listen yet as not ready. It does nothing unless another one is
// ready, because the list is stale while no server is reachable.
func postponeStarting(all []endpoint) {
	if !slices.ContainsFunc(all, func(e endpoint) bool { return e.ready && !e.starting }) {
		return
	}
	for i := range all {
		all[i].ready = all[i].ready && !all[i].starting
	}
}

// endpointPort returns the target port that a Service's port maps to in s.
func endpointPort(s *discoveryv1.EndpointSlice, port *corev1.ServicePort) (uint16, bool) {
	protocol := cmp.Or(port.Protocol, corev1.ProtocolTCP)
	for _, p := range s.Ports {
		same := ptr.Deref(p.Name, "") == port.Name && ptr.Deref(p.Protocol, corev1.ProtocolTCP) == protocol
		if same && p.Port != nil {
			return uint16(*p.Port), true
		}
	}
	return 0, false
}

// parseEndpoint uses Kubernetes' defaults for conditions that are not set: ready, serving if ready, not terminating.
func parseEndpoint(e *discoveryv1.Endpoint, port uint16, node string) (endpoint, bool) {
	if len(e.Addresses) == 0 {
		return endpoint{}, false
	}
	address, err := netip.ParseAddr(e.Addresses[0])
	if err != nil || !address.Is4() {
		return endpoint{}, false
	}
	ready := ptr.Deref(e.Conditions.Ready, true)
	return endpoint{
		address:     netip.AddrPortFrom(address, port),
		local:       ptr.Deref(e.NodeName, "") == node,
		ready:       ready,
		serving:     ptr.Deref(e.Conditions.Serving, ready),
		terminating: ptr.Deref(e.Conditions.Terminating, false),
		external:    e.NodeName == nil,
		hints:       ptr.Deref(e.Hints, discoveryv1.EndpointHints{}),
	}, true
}

// usableEndpoints returns the endpoints for new connections: the ready endpoints or, if there are none, the terminating
// endpoints that are still serving (KEP-1669).
func usableEndpoints(all []endpoint) []netip.AddrPort {
	if ready := filterAddresses(all, func(e endpoint) bool { return e.ready }); len(ready) > 0 {
		return ready
	}
	return filterAddresses(all, func(e endpoint) bool { return e.serving && e.terminating })
}

// preferredEndpoints returns the ready endpoints that have a topology hint for this node or, failing that, for its
// zone. If there are none, it returns all usable endpoints. As in kube-proxy, node hints count only if every ready
// endpoint has one, and so do zone hints.
func preferredEndpoints(all []endpoint, node, zone string) []netip.AddrPort {
	var forNode, forZone []netip.AddrPort
	byNode, byZone := true, true
	for _, e := range all {
		if !e.ready {
			continue
		}
		byNode = byNode && len(e.hints.ForNodes) > 0
		byZone = byZone && len(e.hints.ForZones) > 0
		if slices.Contains(e.hints.ForNodes, discoveryv1.ForNode{Name: node}) {
			forNode = append(forNode, e.address)
		}
		if slices.Contains(e.hints.ForZones, discoveryv1.ForZone{Name: zone}) {
			forZone = append(forZone, e.address)
		}
	}
	switch {
	case byNode && len(forNode) > 0:
		return forNode
	case byZone && len(forZone) > 0:
		return forZone
	}
	return usableEndpoints(all)
}

func filterAddresses(all []endpoint, keep func(endpoint) bool) []netip.AddrPort {
	var list []netip.AddrPort
	for _, e := range all {
		if keep(e) {
			list = append(list, e.address)
		}
	}
	return list
}

func localEndpoints(all []endpoint) []endpoint {
	return slices.DeleteFunc(slices.Clone(all), func(e endpoint) bool { return !e.local })
}
