package encryption

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Member is a node of a Mesh.
type Member struct {
	*Status      // nil if the node has reported none
	Down    bool // its agent is silent, though its tunnels may work
}

// MemberOf returns a Node as a Member.
func MemberOf(node *corev1.Node) Member {
	return Member{Status: StatusOf(node), Down: object.NodeUnreachable(node) || !object.NodeJoined(node)}
}

// Mesh is all nodes of a cluster, with their reports. It is immutable.
type Mesh struct {
	members map[string]Member
	names   []string // sorted
	relays  []string // the nodes that may relay, the best first
}

// NewMesh returns the Mesh of nodes, which are given by name.
func NewMesh(members map[string]Member) Mesh {
	m := Mesh{members: members, names: slices.Sorted(maps.Keys(members))}
	for _, name := range m.names {
		if members[name].HasStarted() {
			m.relays = append(m.relays, name)
		}
	}
	slices.SortStableFunc(m.relays, func(a, b string) int {
		return cmp.Compare(len(members[a].NoHandshake), len(members[b].NoHandshake))
	})
	return m
}

// MeshOf returns the Mesh of the nodes that have a Pod range.
func MeshOf(nodes iter.Seq[*corev1.Node]) Mesh {
	members := map[string]Member{}
	for node := range nodes {
		if node.Spec.PodCIDR != "" {
			members[node.Name] = MemberOf(node)
		}
	}
	return NewMesh(members)
}

// Member returns a node. That of an unknown one is zero.
func (m Mesh) Member(name string) Member { return m.members[name] }

// Up returns the names of the nodes that are not down, sorted.
func (m Mesh) Up() []string {
	return slices.DeleteFunc(slices.Clone(m.names), func(name string) bool { return m.members[name].Down })
}

// IsEnforced reports whether the cluster no longer uses plain text.
func (m Mesh) IsEnforced() bool {
	return slices.ContainsFunc(m.names, func(name string) bool { return m.members[name].IsEnforced() })
}

// IsDirect reports whether two nodes have keys, and neither reports that it lacks a tunnel to the other.
func (m Mesh) IsDirect(a, b string) bool {
	first, second := m.members[a], m.members[b]
	return first.HasKey() && second.HasKey() && !first.Lacks(b) && !second.Lacks(a)
}

// Relays returns the nodes with direct tunnels to both a and b, the best first. The order is the same for b and a:
// WireGuard accepts a node's packets only from the peer that it sends that node's packets to.
func (m Mesh) Relays(a, b string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, relay := range m.relays {
			canRelay := relay != a && relay != b && m.IsDirect(a, relay) && m.IsDirect(b, relay)
			if canRelay && !yield(relay) {
				return
			}
		}
	}
}

// Pair is two nodes, in alphabetical order.
type Pair [2]string

// Indirect returns the pairs of nodes that are up, but have no direct tunnel. They are sorted.
func (m Mesh) Indirect() []Pair {
	var pairs []Pair
	for _, a := range m.relays {
		for _, b := range m.members[a].NoHandshake {
			if a != b && !m.members[a].Down && !m.members[b].Down && m.members[b].HasKey() {
				pairs = append(pairs, Pair{min(a, b), max(a, b)})
			}
		}
	}
	slices.SortFunc(pairs, func(a, b Pair) int { return slices.Compare(a[:], b[:]) })
	return slices.Compact(pairs)
}

// Disconnected returns those of the Indirect pairs that have no relay that is up.
func (m Mesh) Disconnected() []Pair {
	return slices.DeleteFunc(m.Indirect(), func(p Pair) bool {
		for relay := range m.Relays(p[0], p[1]) {
			if !m.members[relay].Down {
				return true
			}
		}
		return false
	})
}

// IsComplete reports whether all nodes that are up reach each other, so that plain text can be turned off.
func (m Mesh) IsComplete() bool {
	isNotReady := func(name string) bool { return !m.members[name].HasStarted() || m.members[name].Error != "" }
	return !slices.ContainsFunc(m.Up(), isNotReady) && len(m.Disconnected()) == 0
}
