package node

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/network/sockets"
)

// portState is what the agent knows about the ports of its host.
type portState struct {
	users     hostport.Users
	lasting   hostport.Users    // without new users, so that the sockets of UDP clients do not keep changing the Node
	conflicts map[string]string // the other user of each port that the cluster wants
}

// observePorts refreshes the node's portState. After an error, the last one stays.
func (a *agent) observePorts(ctx context.Context) {
	if a.cfg.PortUsers == nil || len(a.deps.hostIPs) == 0 {
		return
	}
	wanted := a.wantedPorts()
	isNotRunning := func(pod *corev1.Pod) bool { return pod.Status.Phase != corev1.PodRunning }
	users, err := a.cfg.PortUsers(ctx, slices.DeleteFunc(slices.Clone(wanted.pods), isNotRunning)...)
	if err != nil {
		a.cfg.Log.Debug("cannot list the ports in use", "err", err)
		return
	}
	conflicts := wanted.conflicts(users)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.state.Ports = portState{users: users, lasting: lastingUsers(a.state.Ports.users, users), conflicts: conflicts}
}

// lastingUsers returns the users that are in both lists, or all current ones if there is no earlier list.
func lastingUsers(earlier, current hostport.Users) hostport.Users {
	if earlier == nil {
		return current
	}
	seen := sets.New(earlier...)
	return slices.DeleteFunc(slices.Clone(current), func(u hostport.User) bool { return !seen.Has(u) })
}

// wantedPorts holds everything that the cluster publishes on a node.
type wantedPorts struct {
	nodeIP   netip.Addr
	services map[hostport.Frontend]bool
	router   map[string]bool
	pods     []*corev1.Pod
}

func (a *agent) wantedPorts() wantedPorts {
	wanted := wantedPorts{router: a.deps.routes.HTTPRouterPorts()}
	wanted.nodeIP, _ = netip.ParseAddr(a.deps.hostIPs[0]) // hostIPs has formatted it
	addresses, _ := sockets.Addresses()                   // after an error, only nodeIP is checked
	wanted.services = a.deps.routes.ServicePorts(wanted.nodeIP, addresses)
	for _, w := range a.allWorkers() {
		pod := w.snapshot()
		if pod != nil && !podstatus.PodFinished(pod) {
			wanted.pods = append(wanted.pods, pod)
		}
	}
	return wanted
}

// conflicts maps each wanted port to its other user, if it has one. That may also be a Pod with a hostPort.
func (w wantedPorts) conflicts(users hostport.Users) map[string]string {
	conflicts := map[string]string{}
	wanted := sets.KeySet(w.services)
	for port := range w.router {
		wanted.Insert(hostport.Frontend{Address: w.nodeIP, Port: port})
	}
	addresses := sets.New[netip.Addr]()
	for f := range wanted {
		addresses.Insert(f.Address)
		name := users.At(f.Address, f.Port)
		if traffic.IsPortConflict(name) || name != "" && w.services[f] {
			conflicts[f.Port] = name
		}
	}
	for _, pod := range w.pods {
		name := wording.Name(pod).String()
		for address := range addresses {
			for _, port := range hostPortsAt(pod, address) {
				if wanted.Has(hostport.Frontend{Address: address, Port: port}) {
					conflicts[port] = name
				}
			}
		}
		if pod.Status.Phase != corev1.PodRunning {
			continue // a Pod that waits for its port says so itself
		}
		for _, u := range users.Blocking(pod) {
			conflicts[u.Port] = name + " instead of " + u.Name
		}
	}
	return conflicts
}

// hostPortsAt returns the host ports that a Pod binds at an address of its node.
func hostPortsAt(pod *corev1.Pod, address netip.Addr) (ports []string) {
	if pod.Spec.HostNetwork {
		return nil // Config.PortUsers finds the sockets of such a Pod
	}
	for i := range pod.Spec.Containers {
		for _, p := range pod.Spec.Containers[i].Ports {
			hostIP, err := netip.ParseAddr(cmp.Or(p.HostIP, "0.0.0.0"))
			if p.HostPort != 0 && err == nil && (hostIP.IsUnspecified() || hostIP == address) {
				ports = append(ports, traffic.FormatPort(&corev1.ServicePort{Port: p.HostPort, Protocol: p.Protocol}))
			}
		}
	}
	return ports
}
