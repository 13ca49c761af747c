package node

import (
	"cmp"
	"maps"
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// portsInUse returns the port conflicts on this node. LoadBalancers and HTTP routers claim ports on all nodes; the
// result maps each contested port to its other user, a local program or a Pod with a hostPort. It returns nil if the
// users cannot be determined.
func (a *agent) portsInUse() map[string]string {
	balanced := a.tools.routes.BalancedPorts()
	wanted := a.tools.routes.RoutedPorts()
	maps.Copy(wanted, balanced)
	if len(wanted) == 0 || a.cfg.PortUsers == nil {
		return nil
	}
	own, err := netip.ParseAddr(a.tools.hostIPs[0])
	if err != nil {
		return nil
	}
	used, err := a.cfg.PortUsers(own, wanted)
	if err != nil {
		a.cfg.Log.Debug("cannot list the ports in use", "err", err)
		return nil
	}
	for _, w := range a.all() {
		pod := w.snapshot()
		if pod == nil || object.PodFinished(pod) {
			continue
		}
		for _, port := range hostPorts(pod, own) {
			if wanted[port] {
				used[port] = "Pod " + pod.Namespace + "/" + pod.Name
			}
		}
	}
	maps.DeleteFunc(used, func(port, by string) bool { return !balanced[port] && !object.IsRival(by) })
	return used
}

// hostPorts returns the host ports that a Pod binds at the node address own.
func hostPorts(pod *corev1.Pod, own netip.Addr) (ports []string) {
	if pod.Spec.HostNetwork {
		return nil // its programs are found by their sockets
	}
	for i := range pod.Spec.Containers {
		for _, p := range pod.Spec.Containers[i].Ports {
			at, err := netip.ParseAddr(cmp.Or(p.HostIP, "0.0.0.0"))
			if p.HostPort != 0 && err == nil && (at.IsUnspecified() || at == own) {
				ports = append(ports, object.PortText(&corev1.ServicePort{Port: p.HostPort, Protocol: p.Protocol}))
			}
		}
	}
	return ports
}
