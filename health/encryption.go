package health

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	partEncryption = "encrypted network"

	reasonEncryptionStarting = "EncryptionStarting"
	reasonNoWireGuard        = "NoWireGuard"
	reasonNoHandshake        = "NoHandshake"
	reasonRelayed            = "Relayed"
)

func encryptionOf(cluster Ref) Ref {
	cluster.Part = partEncryption
	return cluster
}

// judgeEncryption checks the tunnels between the nodes that are up.
func judgeEncryption(in *inputs, subject Ref, cluster *object.Cluster) verdict {
	const command = "mainstay get nodes"
	if !cluster.Network().IsEncrypted() {
		return verdict{}
	}
	in.watch(Ref{Kind: kindNode})
	mesh := encryption.MeshOf(state.List[*corev1.Node](in.view, ""))
	up := mesh.Up()
	if len(up) < 2 {
		return verdict{}
	}
	effect := "traffic between nodes is not encrypted yet: "
	if mesh.IsEnforced() {
		effect = "some nodes cannot reach each other's Pods: "
	}
	for _, name := range up {
		if problem := wireGuardProblem(in.view, name, mesh.Member(name)); problem != "" {
			return newVerdict(subject, Degraded, reasonNoWireGuard, effect+problem, "mainstay describe node "+name)
		}
	}
	starting := slices.DeleteFunc(up, func(name string) bool { return mesh.Member(name).HasStarted() })
	disconnected := mesh.Disconnected()
	avoidable := slices.DeleteFunc(mesh.Indirect(), func(p encryption.Pair) bool { return needsRelay(mesh, p) })
	switch {
	case len(disconnected) > 0 && (mesh.IsEnforced() || len(starting) == 0): // one that starts may become the relay
		return newVerdict(subject, Degraded, reasonNoHandshake, effect+describePairs(mesh, disconnected), command)
	case len(starting) > 0:
		text := "WireGuard is starting on " + display.FirstFew(starting)
		return newVerdict(subject, Progressing, reasonEncryptionStarting, text, command)
	case !mesh.IsEnforced():
		const text = "the nodes are switching to WireGuard"
		return newVerdict(subject, Progressing, reasonEncryptionStarting, text, command)
	case len(avoidable) > 0:
		text := "traffic takes a detour through another node: " + describePairs(mesh, avoidable)
		return newAdvisory(subject, reasonRelayed, text, command)
	}
	return verdict{}
}

// wireGuardProblem says why a node has no working device, or returns "".
func wireGuardProblem(view state.Reader, name string, member encryption.Member) string {
	if member.Status != nil && member.Error != "" {
		return withDetail("WireGuard fails on node "+name, member.Error)
	}
	node, _ := state.Get[*corev1.Node](view, state.Key{Name: name})
	if !member.HasKey() && !object.HasFeature(node, encryption.Feature) {
		return "node " + name + " cannot run WireGuard: " + encryption.Remedy
	}
	return ""
}

// needsRelay reports whether no firewall setting would let two nodes reach each other.
func needsRelay(mesh encryption.Mesh, pair encryption.Pair) bool {
	a, b := mesh.Member(pair[0]), mesh.Member(pair[1])
	return a.BehindNAT && b.BehindNAT || !shareIPFamily(a.Addresses, b.Addresses)
}

func shareIPFamily(a, b []netip.Addr) bool {
	has := func(family func(netip.Addr) bool) bool {
		return slices.ContainsFunc(a, family) && slices.ContainsFunc(b, family)
	}
	return has(netip.Addr.Is4) || has(netip.Addr.Is6)
}

// describePairs names the first pair that has no handshake, and what to do about it.
func describePairs(mesh encryption.Mesh, pairs []encryption.Pair) string {
	pair := pairs[0]
	text := fmt.Sprintf("no WireGuard handshake between nodes %s and %s", pair[0], pair[1])
	if len(pairs) > 1 {
		text += fmt.Sprintf(" (one of %d such pairs)", len(pairs))
	}
	var open, forward []string
	for _, name := range pair {
		port := fmt.Sprintf("UDP port %d", mesh.Member(name).Port)
		forward = append(forward, port+" to "+name)
		if !mesh.Member(name).BehindNAT {
			open = append(open, port+" on "+name)
		}
	}
	switch {
	case !shareIPFamily(mesh.Member(pair[0]).Addresses, mesh.Member(pair[1]).Addresses):
		return text + ": one has only IPv4 and the other only IPv6, so both must reach a node that has both"
	case len(open) == 0:
		return text + ": both are behind NAT, so forward " + strings.Join(forward, " or ")
	}
	return text + ": open " + strings.Join(open, " or ")
}

// addEncryption makes the commit that turns on encryption wait for it.
func (x *expecter) addEncryption() {
	before, after := tables.Cluster(x.before.view), tables.Cluster(x.after.view)
	if after.Network().IsEncrypted() && !before.Network().IsEncrypted() {
		x.add(encryptionOf(RefOf(after)), object.Expectation{}, x.edited(RefOf(after)))
	}
}
