package simulate

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/controllers/loadbalancer"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// portConflict is a port that a Pod or Service would not get on some nodes.
type portConflict struct {
	port, user string
	effect     string
}

// portNotes warns about new Pods and new ports of Services that need a port that is in use on a node.
func portNotes(before, after state.Reader) (notes []object.Problem) {
	var conflicts []portConflict
	nodes := map[portConflict][]string{}
	services := newServicePorts(before, after)
	for node := range state.List[*corev1.Node](before, "") {
		users := hostport.Reported(node)
		found := slices.Concat(podConflicts(before, after, node, users), serviceConflicts(services, node, users))
		for _, c := range found {
			if nodes[c] == nil {
				conflicts = append(conflicts, c)
			}
			nodes[c] = append(nodes[c], node.Name)
		}
	}
	for _, c := range conflicts {
		notes = append(notes, c.note(slices.Compact(nodes[c])))
	}
	if movesHTTPPort(before, after) || movesHTTPPort(after, before) {
		const text = "port 80 moves between a container and the router: for a few seconds, connections to it are " +
			"refused instead of held, so choose a quiet time"
		notes = append(notes, object.Problem{Code: object.CodeRecommendation, Message: text})
	}
	return notes
}

// movesHTTPPort reports whether a container has port 80 in one snapshot, and the router in the other.
func movesHTTPPort(published, routed state.Reader) bool {
	hasRouter := func(r state.Reader) bool {
		for range hosts.Keys(r) {
			return true
		}
		return false
	}
	if hasRouter(published) || !hasRouter(routed) {
		return false
	}
	for pod := range state.List[*corev1.Pod](published, "") {
		for _, c := range pod.Spec.Containers {
			if slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.HostPort == 80 }) {
				return true
			}
		}
	}
	return false
}

// addressNotes warns about LoadBalancers that would newly find no free address in the pool.
func addressNotes(before, after state.Reader) (notes []object.Problem) {
	for svc := range state.List[*corev1.Service](after, "") {
		previous, existed := state.Get[*corev1.Service](before, state.KeyOf(svc))
		if loadbalancer.IsPoolExhaustedFor(svc) && !(existed && loadbalancer.IsPoolExhaustedFor(previous)) {
			message := "Service " + state.KeyOf(svc).String() + ": " + loadbalancer.NoFreeAddress
			notes = append(notes, object.Problem{Code: object.CodeConflict, Message: message})
		}
	}
	return notes
}

func (c portConflict) note(nodes []string) object.Problem {
	where := nodes[0]
	if len(nodes) > 1 {
		where += fmt.Sprintf(" and %d more", len(nodes)-1)
	}
	message := fmt.Sprintf("port %s is in use by %s on node %s: %s", c.port, display.Printable(c.user), where, c.effect)
	return object.Problem{Code: object.CodeConflict, Message: message}
}

func podConflicts(before, after state.Reader, node *corev1.Node, users hostport.Users) (conflicts []portConflict) {
	for pod := range state.ListBy(after, tables.PodsByNode, node.Name) {
		for _, u := range users.Blocking(pod) {
			previous, existed := state.Get[*corev1.Pod](before, state.KeyOf(pod))
			if !existed || previous.UID != pod.UID || previous.Spec.NodeName == "" {
				o := ownerOf(after, pod)
				effect := o.namespace + "/" + o.name + " cannot start there until the port is free"
				conflicts = append(conflicts, portConflict{port: u.Port, user: u.Name, effect: effect})
			}
		}
	}
	return conflicts
}

// newServicePorts maps each port that a Service would newly get to that Service.
func newServicePorts(before, after state.Reader) map[hostport.Frontend]state.Key {
	ports := map[hostport.Frontend]state.Key{}
	for svc := range state.List[*corev1.Service](after, "") {
		previous, existed := state.Get[*corev1.Service](before, state.KeyOf(svc))
		for _, port := range hostport.OfService(svc) {
			if !existed || !slices.Contains(hostport.OfService(previous), port) {
				ports[port] = state.KeyOf(svc)
			}
		}
	}
	return ports
}

func serviceConflicts(
	ports map[hostport.Frontend]state.Key, node *corev1.Node, users hostport.Users,
) (conflicts []portConflict) {
	address := hostport.NodeIP(node)
	for _, u := range users {
		atExternalIP := ports[hostport.Frontend{Address: address, Port: u.Port}]
		service := cmp.Or(atExternalIP, ports[hostport.Frontend{Port: u.Port}])
		if service.Name != "" && users.At(address, u.Port) == u.Name {
			effect := "Service " + service.String() + " does not get it there"
			conflicts = append(conflicts, portConflict{port: u.Port, user: u.Name, effect: effect})
		}
	}
	return conflicts
}
