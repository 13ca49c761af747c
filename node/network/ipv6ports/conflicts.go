package ipv6ports

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
	"github.com/mainstay-cluster/mainstay/node/network/sockets"
)

// checkConflicts returns an error that names the ports which a process holds at a single IPv6 address. One that listens
// on all addresses is reported as for IPv4, in the Node's condition PortsInUse.
func (e *Edge) checkConflicts(n *nodeproto.Network) error {
	listening, err := e.listening()
	if err != nil {
		return err
	}
	conflicts := e.routerConflicts(n)
	for _, s := range listening {
		if slices.ContainsFunc(e.ports, func(p relay.Port) bool { return takesFrom(s, p) }) {
			const text = "port %s is not served at %s: another process on this node is using it"
			conflicts = append(conflicts, fmt.Sprintf(text, s.PortProtocol(), s.Address))
		}
	}
	if len(conflicts) == 0 {
		return nil
	}
	slices.Sort(conflicts)
	return errors.New(strings.Join(slices.Compact(conflicts), "; "))
}

// routerConflicts describes the ports at a single address that the HTTP router holds. With IPv4, it would yield them.
func (e *Edge) routerConflicts(n *nodeproto.Network) (conflicts []string) {
	if !n.Peers[e.config.Node].Router {
		return nil
	}
	routed := map[uint16]bool{}
	for _, host := range n.Hosts {
		routed[uint16(host.Port)] = true
	}
	for _, p := range e.ports {
		if p.Address.IsValid() && p.Protocol == corev1.ProtocolTCP && routed[p.Number] {
			const text = "port %d/TCP is not served at %s: the HTTP router is using it"
			conflicts = append(conflicts, fmt.Sprintf(text, p.Number, p.Address))
		}
	}
	return conflicts
}

// takesFrom reports whether a socket gets clients of a port. One on loopback takes none that come from other hosts.
func takesFrom(s sockets.Socket, p relay.Port) bool {
	coversAddress := s.Address == p.Address || !p.Address.IsValid() && s.Address.IsGlobalUnicast()
	return coversAddress && s.Port == p.Number && strings.EqualFold(s.Protocol, string(p.Protocol))
}
