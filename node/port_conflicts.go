package node

import (
	"cmp"
	"maps"
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// portsInUse returns the port conflicts on this node. LoadBalancers and HTTP routers claim ports on all nodes, and Pods
// on their own. The result maps each conflicting port to its other user: a local program, or a Pod with a hostPort. It
// returns nil if the users cannot be determined.
func (a *agent) portsInUse() map[string]string {
	if a.cfg.PortUsers == nil || len(a.deps.hostIPs) == 0 {
		return nil
	}
	nodeIP, err := netip.ParseAddr(a.deps.hostIPs[0])
	if err != nil {
		return nil
	}
	lbPorts := a.deps.routes.LoadBalancerPorts()
	wanted := a.deps.routes.HTTPRouterPorts()
	maps.Copy(wanted, lbPorts)
	takenByPods := map[string]string{}
	for port, pod := range a.podsByHostPort(nodeIP) {
		if wanted[port] {
			takenByPods[port] = "Pod " + pod.Namespace + "/" + pod.Name
		} else if pod.Status.Phase == corev1.PodRunning { // a Pod that waits for its port says so itself
			wanted[port] = true
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	used, err := a.cfg.PortUsers(nodeIP, wanted)
	if err != nil {
		a.cfg.Log.Debug("cannot list the ports in use", "err", err)
		return nil
	}
	maps.Copy(used, takenByPods)
	maps.DeleteFunc(used, func(port, user string) bool { return !lbPorts[port] && !object.IsPortConflict(user) })
	return used
}

func (a *agent) podsByHostPort(nodeIP netip.Addr) map[string]*corev1.Pod {
	pods := map[string]*corev1.Pod{}
	for _, w := range a.allWorkers() {
		if pod := w.snapshot(); pod != nil && !object.PodFinished(pod) {
			for _, port := range hostPortsAt(pod, nodeIP) {
				pods[port] = pod
			}
		}
	}
	return pods
}

// hostPortsAt returns the host ports that a Pod binds at nodeIP.
func hostPortsAt(pod *corev1.Pod, nodeIP netip.Addr) (ports []string) {
	if pod.Spec.HostNetwork {
		return nil // Config.PortUsers finds the sockets of such a Pod
	}
	for i := range pod.Spec.Containers {
		for _, p := range pod.Spec.Containers[i].Ports {
			hostIP, err := netip.ParseAddr(cmp.Or(p.HostIP, "0.0.0.0"))
			if p.HostPort != 0 && err == nil && (hostIP.IsUnspecified() || hostIP == nodeIP) {
				ports = append(ports, object.FormatPort(&corev1.ServicePort{Port: p.HostPort, Protocol: p.Protocol}))
			}
		}
	}
	return ports
}
