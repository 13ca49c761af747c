package firewall

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	// askedAtOnce is how many nodes are pinged in a round. It bounds the cost in large clusters.
	askedAtOnce = 8
	echoWithin  = time.Second
	// namedAtOnce is how many nodes a message names at most.
	namedAtOnce = 3
)

// peer is another node.
type peer struct {
	name    string
	address netip.Addr // the machine's own
	gateway netip.Addr // its gateway; if that can be reached, so can its Pods
}

// reach records the nodes that answer at their own address but not at their gateway's. The zero value is ready for use.
type reach struct {
	missed map[peer]int // rounds missed in a row
}

// round pings both addresses of some nodes. It prefers nodes that missed the last round.
func (r *reach) round(ctx context.Context, all []peer, ping Ping) error {
	there := map[peer]bool{}
	for _, p := range all {
		there[p] = true
	}
	before := r.missed
	r.missed = map[peer]int{}
	for p, n := range before {
		if there[p] {
			r.missed[p] = n
		}
	}
	asked := r.choose(all)
	var hosts []netip.Addr
	for _, p := range asked {
		hosts = append(hosts, p.address, p.gateway)
	}
	answered, err := ping(ctx, hosts, echoWithin)
	if err != nil {
		return fmt.Errorf("ask other nodes for a sign of life: %w", err)
	}
	for _, p := range asked {
		switch {
		case answered[p.gateway]:
			delete(r.missed, p)
		case answered[p.address]:
			r.missed[p]++
		}
	}
	return nil
}

// choose returns the nodes to ping: first those that missed the last round, then random ones.
func (r *reach) choose(all []peer) []peer {
	shuffled := slices.Clone(all)
	rand.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
	slices.SortStableFunc(shuffled, func(a, b peer) int { return min(r.missed[b], 1) - min(r.missed[a], 1) })
	return shuffled[:min(len(shuffled), askedAtOnce)]
}

// lost returns the first few nodes that have missed enough rounds, sorted by name.
func (r *reach) lost() (list []peer) {
	for p, n := range r.missed {
		if n >= sureAfter {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b peer) int { return strings.Compare(a.name, b.name) })
	return list[:min(len(list), namedAtOnce)]
}
