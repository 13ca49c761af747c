package routing

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// ServicePorts returns the ports that Services have on all nodes, such as 80/TCP.
func (f *Follower) ServicePorts() map[string]bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	ports := map[string]bool{}
	for _, svc := range f.received.Services {
		for _, port := range hostport.OfService(svc) {
			ports[port] = true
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
		ports[object.FormatPort(&corev1.ServicePort{Port: host.Port})] = true
	}
	return ports
}
