// Package ports reports who uses the ports of the host, and which of those the cluster wants.
package ports

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/network/sockets"
)

// portState is what the agent knows about the ports of its host.
type portState struct {
	users     hostport.Users
	lasting   hostport.Users    // without new users, so that the sockets of UDP clients do not keep changing the Node
	conflicts map[string]string // the other user of each port that the cluster wants
}

// Users returns who uses the ports of this host, and remembers those who block the Pods' host ports.
type Users func(context.Context, ...*corev1.Pod) (hostport.Users, error)

type observer struct {
	*hook.Node
	users Users

	mu    sync.Mutex
	state portState // guarded by mu
}

// Feature returns the feature. It does nothing if users is nil.
func Feature(node *hook.Node, users Users) hook.Feature {
	if users == nil {
		return hook.Feature{}
	}
	o := &observer{Node: node, users: users}
	return hook.Feature{Observer: hook.Observer{Refresh: o.observePorts}, NodeStatus: o.addConditions}
}

func (o *observer) addConditions(s *corev1.NodeStatus) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.state.conflicts) > 0 {
		s.Conditions = append(s.Conditions, corev1.NodeCondition{
			Type:    traffic.PortsInUse,
			Status:  corev1.ConditionTrue,
			Reason:  "WantedByLoadBalancer",
			Message: traffic.PortList(o.state.conflicts).Encode(),
		})
	}
	if len(o.state.lasting) > 0 {
		s.Conditions = append(s.Conditions, o.state.lasting.Condition())
	}
}

// observePorts refreshes the node's portState. After an error, the last one stays.
func (o *observer) observePorts(ctx context.Context) {
	wanted := o.wantedPorts()
	isNotRunning := func(pod *corev1.Pod) bool { return pod.Status.Phase != corev1.PodRunning }
	users, err := o.users(ctx, slices.DeleteFunc(slices.Clone(wanted.pods), isNotRunning)...)
	if err != nil {
		o.Log.Debug("cannot list the ports in use", "err", err)
		return
	}
	conflicts := wanted.conflicts(users)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.state = portState{users: users, lasting: lastingUsers(o.state.users, users), conflicts: conflicts}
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

func (o *observer) wantedPorts() wantedPorts {
	wanted := wantedPorts{nodeIP: o.IP, router: o.Routes.HTTPRouterPorts()}
	addresses, _ := sockets.Addresses() // after an error, only nodeIP is checked
	wanted.services = o.Routes.ServicePorts(wanted.nodeIP, addresses)
	for _, pod := range o.Pods() {
		if !podstatus.PodFinished(pod.Pod) {
			wanted.pods = append(wanted.pods, pod.Pod)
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
		return nil // Users finds the sockets of such a Pod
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
