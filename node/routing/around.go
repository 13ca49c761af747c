package routing

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"
)

// port identifies a port of a Service in its EndpointSlices.
type port struct {
	name     string
	protocol corev1.Protocol
}

// avoidLost marks endpoints on nodes that do not answer as not ready, so that a Service's connections go elsewhere. A
// port without any other ready endpoint keeps them: the node may still be up and only unreachable from here. avoidLost
// replaces entries of all, and never modifies an EndpointSlice.
func (r *reach) avoidLost(svc *corev1.Service, all map[string]*discoveryv1.EndpointSlice) {
	if !r.anyLost() || svc == nil || svc.Spec.PublishNotReadyAddresses || svc.Spec.ClusterIP == corev1.ClusterIPNone {
		return // clients of a headless Service get all addresses and choose for themselves
	}
	elsewhere := map[port]bool{}
	for _, s := range all {
		if r.hasOther(s) {
			for _, p := range portsOf(s) {
				elsewhere[p] = true
			}
		}
	}
	for name, s := range all {
		if allIn(elsewhere, portsOf(s)) {
			all[name] = r.without(s)
		}
	}
}

// hasOther reports whether s has a ready endpoint on a node that is not lost.
func (r *reach) hasOther(s *discoveryv1.EndpointSlice) bool {
	for i := range s.Endpoints {
		if e := &s.Endpoints[i]; ptr.Deref(e.Conditions.Ready, false) && !r.onLost(e) {
			return true
		}
	}
	return false
}

func (r *reach) onLost(e *discoveryv1.Endpoint) bool {
	return e.NodeName != nil && r.isLost(*e.NodeName)
}

// without returns a copy of s whose endpoints on lost nodes are not ready, or s itself if it has none.
func (r *reach) without(s *discoveryv1.EndpointSlice) *discoveryv1.EndpointSlice {
	out := s
	for i := range s.Endpoints {
		if !r.onLost(&s.Endpoints[i]) {
			continue
		}
		if out == s {
			out = s.DeepCopy()
		}
		out.Endpoints[i].Conditions.Ready = ptr.To(false)
		out.Endpoints[i].Conditions.Serving = ptr.To(false)
	}
	return out
}

func portsOf(s *discoveryv1.EndpointSlice) (ports []port) {
	for _, p := range s.Ports {
		ports = append(ports, port{name: ptr.Deref(p.Name, ""), protocol: ptr.Deref(p.Protocol, "")})
	}
	return ports
}

// allIn reports whether set contains every port.
func allIn(set map[port]bool, ports []port) bool {
	return !slices.ContainsFunc(ports, func(p port) bool { return !set[p] })
}
