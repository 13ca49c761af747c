package firewall

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

// tcpProbeTimeout leaves time for one lost packet to be sent again.
const tcpProbeTimeout = 2 * time.Second

// TCPProbe reports whether a host responds to a TCP connection before ctx is done. It must be safe for concurrent use.
type TCPProbe func(ctx context.Context, host netip.Addr) bool

// unreachableCounts counts the consecutive rounds in which Ready nodes could not be reached at all. A node that has
// just died stops being Ready before its count reaches failureThreshold.
type unreachableCounts map[peer]int

// probeTCP tries a TCP connection to the nodes that did not reply to ping, since a firewall may drop only ICMP. It
// returns an error that names the nodes that have been unreachable for long enough.
func (s *unreachableCounts) probeTCP(ctx context.Context, noReply []peer, probe TCPProbe) error {
	ctx, cancel := context.WithTimeout(ctx, tcpProbeTimeout)
	defer cancel()
	responded := make([]bool, len(noReply))
	var probes sync.WaitGroup
	for i, p := range noReply {
		probes.Go(func() { responded[i] = probe(ctx, p.address) })
	}
	probes.Wait()
	counts := unreachableCounts{}
	var unreachable []string
	for i, p := range noReply {
		if responded[i] {
			continue
		}
		counts[p] = (*s)[p] + 1
		if counts[p] >= failureThreshold {
			unreachable = append(unreachable, fmt.Sprintf("%s at %s", p.name, p.address))
		}
	}
	*s = counts
	if len(unreachable) == 0 {
		return nil
	}
	slices.Sort(unreachable)
	return fmt.Errorf("cannot reach %s by ping or TCP: use --node-ip to give each node an address "+
		"that the other nodes can reach, or allow ICMP between nodes; "+
		"behind NAT, set spec.network.encryption: wireguard",
		strings.Join(unreachable[:min(len(unreachable), maxPeersInMessage)], ", "))
}
