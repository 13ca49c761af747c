package announce

import (
	"crypto/sha256"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
)

// role is a node's part in answering for an address. Roles are ordered from weakest to strongest.
type role int

const (
	unable  role = iota // the node lacks the local endpoint that the Service requires
	spare               // others come first, or the node is leaving; it keeps the address until a successor answers
	standIn             // the node comes first among the nodes that it can reach
	first               // the node comes first among all nodes
)

// claim is this node's part in answering for an address.
type claim struct {
	role    role
	alone   bool // no other node could answer
	service types.NamespacedName
}

// claimsOf returns the addresses of all LoadBalancers with this node's part in each. It depends only on data that all
// nodes share. So they agree on which node comes first, except while an update spreads or when only some of them can
// reach a node.
func claimsOf(n *link.Network, node string) map[netip.Addr]claim {
	claims := map[netip.Addr]claim{}
	for name, svc := range n.Services {
		address, err := netip.ParseAddr(object.BalancerOf(svc).Address)
		if err != nil {
			continue
		}
		c := claim{service: name}
		ready := readyNodes(n, svc, name)
		if ready == nil || ready[node] {
			c.role = spare
		}
		able := candidates(n, ready, address)
		answering := make([]string, 0, len(able))
		for _, peer := range able {
			if !n.Lost[peer] {
				answering = append(answering, peer)
			}
		}
		c.alone = len(able) == 1 && able[0] == node
		switch node {
		case choose(address, able):
			c.role = first
		case choose(address, answering):
			c.role = standIn
		}
		claims[address] = c
	}
	return claims
}

// readyNodes returns the nodes with a ready endpoint of a Service, or nil unless its externalTrafficPolicy is Local.
func readyNodes(n *link.Network, svc *corev1.Service, name types.NamespacedName) map[string]bool {
	if svc.Spec.ExternalTrafficPolicy != corev1.ServiceExternalTrafficPolicyLocal {
		return nil
	}
	ready := map[string]bool{}
	for _, slice := range n.Slices[name] {
		for i := range slice.Endpoints {
			if e := &slice.Endpoints[i]; ptr.Deref(e.Conditions.Ready, true) {
				ready[ptr.Deref(e.NodeName, "")] = true
			}
		}
	}
	return ready
}

// candidates returns the nodes that are in the address's network. If ready is not nil, they must also be in ready.
func candidates(n *link.Network, ready map[string]bool, address netip.Addr) (able []string) {
	for _, peer := range n.Peers {
		if (ready == nil || ready[peer.Name]) && isIn(peer.Networks, address) {
			able = append(able, peer.Name)
		}
	}
	return able
}

// isIn reports whether one of the space-separated networks contains the address.
func isIn(networks string, address netip.Addr) bool {
	for _, text := range strings.Fields(networks) {
		if prefix, err := netip.ParsePrefix(text); err == nil && prefix.Contains(address) {
			return true
		}
	}
	return false
}

// choose returns the node with the highest hash for an address, or "" if there are no nodes. When a node joins or
// leaves, no address moves between the other nodes.
func choose(address netip.Addr, nodes []string) (chosen string) {
	var highest [sha256.Size]byte
	for _, node := range nodes {
		sum := sha256.Sum256([]byte(address.String() + " " + node))
		if chosen == "" || string(sum[:]) > string(highest[:]) {
			chosen, highest = node, sum
		}
	}
	return chosen
}

// situation holds the facts from which decide chooses a move for one address.
type situation struct {
	role      role
	held      bool // this node answers for it
	young     bool // this node took it over recently
	answered  bool // another machine answers for it
	stranger  bool // that machine is not a node of the cluster
	confirmed bool // this node has heard from a server since it noticed that machine
}

// move is what to do about an address.
type move int

const (
	stay move = iota
	take
	release
	insist // announce the address again
)

// decide returns what a node does about an address:
//   - The first node takes it. If another node already answers, this node's data may be stale, so it waits until it has
//     heard from a server.
//   - A stand-in for an unreachable node takes it only if nobody answers, because clients may still reach that node.
//   - A node that holds it for another node keeps it until that node answers.
//   - If two nodes each believe that they come first, the one that took the address recently keeps it.
//   - An address that a machine outside the cluster uses is left to that machine.
func decide(s situation) move {
	switch {
	case !s.held && s.stranger:
		return stay
	case !s.held && s.role == first && (!s.answered || s.confirmed):
		return take
	case !s.held && s.role == standIn && !s.answered:
		return take
	case !s.held:
		return stay
	case s.role == unable:
		return release
	case !s.answered:
		return stay
	case s.role == first && (s.young || s.stranger):
		return insist
	}
	return release
}
