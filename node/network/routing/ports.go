package routing

import (
	"cmp"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// ServicePorts returns the ports that Services have at this host's addresses. Those on all nodes are given at nodeIP.
func (f *Follower) ServicePorts(nodeIP netip.Addr, addresses []netip.Addr) map[hostport.Frontend]bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	ports := map[hostport.Frontend]bool{}
	for _, svc := range f.received.Services {
		for _, frontend := range hostport.OfService(svc) {
			frontend.Address = cmp.Or(frontend.Address, nodeIP)
			if frontend.Address == nodeIP || slices.Contains(addresses, frontend.Address) {
				ports[frontend] = true
			}
		}
	}
	return ports
}

// HTTPRouterPorts returns the ports on which this node's HTTP router should serve, such as 443/TCP.
func (f *Follower) HTTPRouterPorts() map[string]bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	ports := map[string]bool{}
	if !f.received.Peers[f.cfg.Node].Router {
		return ports
	}
	for _, host := range f.received.Hosts {
		ports[traffic.FormatPort(&corev1.ServicePort{Port: host.Port})] = true
	}
	return ports
}
