package agentproxy

import (
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/state"
)

// AddressAnnotation is the Node annotation that holds the host:port at which the node's agent serves logs.
const AddressAnnotation = "mainstay.dev/address"

// maxRelays is how many nodes a server asks to connect it to another one.
const maxRelays = 3

// AgentAddress returns the address at which other nodes reach a node's agent, as host:port. If traffic is encrypted,
// only the tunnels lead there.
func AgentAddress(view state.Reader, node string) (string, error) {
	n, ok := state.Get[*corev1.Node](view, state.Key{Name: node})
	if !ok || n.Annotations[AddressAnnotation] == "" {
		why := fmt.Sprintf("node %s has not reported the address of its agent", node)
		return "", apierrors.NewServiceUnavailable(why)
	}
	if address := tunnelAddress(n); address.IsValid() {
		return address.String(), nil
	}
	return n.Annotations[AddressAnnotation], nil
}

// tunnelAddress returns the agent's address in the tunnels, or zero if it does not use them.
func tunnelAddress(node *corev1.Node) netip.AddrPort {
	if !encryption.StatusOf(node).IsEnforced() {
		return netip.AddrPort{}
	}
	own, ownErr := netip.ParseAddrPort(node.Annotations[AddressAnnotation])
	pods, podsErr := netip.ParsePrefix(node.Spec.PodCIDR)
	if ownErr != nil || podsErr != nil || own.Addr().IsLoopback() {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(pods.Addr().Next(), own.Port())
}

// Route is a way from a server to an agent.
type Route struct {
	Address string
	// Relay, if set, is the node whose agent connects the server to Address. That agent is at RelayAddress.
	Relay, RelayAddress string
}

// Routes returns the ways to a node's agent, the best first. local returns the addresses of the server's host.
//
// A server on a node uses that node's tunnels. Any other has none, so it connects directly if it can, and else asks a
// node that it can reach.
func Routes(view state.Reader, name string, local func() []netip.Addr) ([]Route, error) {
	address, err := AgentAddress(view, name)
	if err != nil {
		return nil, err
	}
	target, _ := state.Get[*corev1.Node](view, state.Key{Name: name})
	direct := Route{Address: target.Annotations[AddressAnnotation]}
	if address == direct.Address {
		return []Route{direct}, nil
	}
	var relayed []Route
	own := local()
	for node := range state.List[*corev1.Node](view, "") {
		inTunnel := tunnelAddress(node)
		if !inTunnel.IsValid() {
			continue
		}
		if slices.Contains(own, inTunnel.Addr()) {
			return []Route{{Address: address}}, nil
		}
		member := encryption.MemberOf(node)
		if node != target && !member.Down && !member.BehindNAT && len(relayed) < maxRelays {
			relayed = append(relayed, Route{address, node.Name, node.Annotations[AddressAnnotation]})
		}
	}
	if encryption.StatusOf(target).BehindNAT {
		return append(relayed, direct), nil
	}
	return append([]Route{direct}, relayed...), nil
}
