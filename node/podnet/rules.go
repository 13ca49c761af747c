package podnet

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"sigs.k8s.io/knftables"
)

// rules manages the cluster's own nftables table. Its maps forward host ports to Pods, and its set names the nodes that
// are reached without masquerading. Only these change; the chains are constant.
type rules struct {
	names  names
	config Config
	handle *netlink.Handle
	held   func() (map[netip.Addr]bool, error) // the addresses to which ports may be forwarded

	written atomic.Bool // the chains are those of this program, not of an older one
	// changing is held from reading the table until the change is made: deleting an element twice is an error.
	changing sync.Mutex
}

func newRules(names names, config Config, handle *netlink.Handle, held func() (map[netip.Addr]bool, error)) *rules {
	return &rules{
		names:  names,
		config: config,
		handle: handle,
		held:   held,
	}
}

const (
	// loopMark is the bit of a connection's mark that means "back to the Pod it comes from".
	loopMark = "0x00010000"
	nodes    = "nodes"       // addresses of other nodes that have a route to this one's Pods
	anyPorts = "hostports"   // protocol . port → address . port
	oneIP    = "hostipports" // host's address . protocol . port → address . port
	// frontends is the name suffix of two sets with the same keys as these maps. Rules use them to match without
	// forwarding.
	frontends = "-frontends"
)

func (r *rules) open() (knftables.Interface, error) {
	nft, err := knftables.New(knftables.IPv4Family, r.names.gateway)
	if err != nil {
		return nil, fmt.Errorf("nftables (Debian package nftables): %w", err)
	}
	return nft, nil
}

// skeleton adds everything except the elements. It flushes the chains first, so that it also repairs them.
func (r *rules) skeleton(tx *knftables.Transaction) {
	tx.Add(&knftables.Table{Comment: knftables.PtrTo("Mainstay's Pod network")})
	tx.Add(&knftables.Map{Name: anyPorts, Type: "inet_proto . inet_service : ipv4_addr . inet_service"})
	tx.Add(&knftables.Map{Name: oneIP, Type: "ipv4_addr . inet_proto . inet_service : ipv4_addr . inet_service"})
	addFrontends(tx)
	tx.Add(&knftables.Set{Name: nodes, Type: "ipv4_addr"})
	tx.Add(&knftables.Chain{Name: "hostports"})
	tx.Flush(&knftables.Chain{Name: "hostports"})
	for _, base := range baseChains {
		tx.Add(&knftables.Chain{
			Name:     base.name,
			Type:     &base.kind,
			Hook:     &base.hook,
			Priority: &base.priority,
		})
		tx.Flush(&knftables.Chain{Name: base.name})
	}
	for name, lines := range r.chains() {
		for _, line := range lines {
			tx.Add(&knftables.Rule{Chain: name, Rule: line})
		}
	}
}

var baseChains = []struct {
	name     string
	kind     knftables.BaseChainType
	hook     knftables.BaseChainHook
	priority knftables.BaseChainPriority
}{
	{"prerouting", knftables.NATType, knftables.PreroutingHook, knftables.DNATPriority},
	{"output", knftables.NATType, knftables.OutputHook, knftables.DNATPriority},
	{"postrouting", knftables.NATType, knftables.PostroutingHook, knftables.SNATPriority},
	{"forward", knftables.FilterType, knftables.ForwardHook, knftables.ManglePriority},
	{"protect", knftables.FilterType, knftables.PreroutingHook, knftables.RawPriority},
	{"invalid", knftables.FilterType, knftables.PreroutingHook, knftables.ManglePriority},
}

func addFrontends(tx *knftables.Transaction) {
	tx.Add(&knftables.Set{Name: anyPorts + frontends, Type: "inet_proto . inet_service"})
	tx.Add(&knftables.Set{Name: oneIP + frontends, Type: "ipv4_addr . inet_proto . inet_service"})
}

// chains returns the rules of each chain.
func (r *rules) chains() map[string][]string {
	local := []string{"fib daddr type local jump hostports"}
	asGateway := "snat to " + gateway(r.config.Pods).String()
	ports := r.names.ports + "*"
	pods := r.config.Pods.Masked().String()
	allPods := r.config.Local.Masked().String()
	const toItself = "ct state new ct status dnat fib daddr . iif oif exists "
	const invalid = "ct state invalid meta l4proto tcp "
	return map[string][]string{
		"prerouting": local,
		"output":     local,
		"hostports": {
			"dnat ip to ip daddr . meta l4proto . th dport map @" + oneIP,
			"dnat ip to meta l4proto . th dport map @" + anyPorts,
		},
		"forward": {
			// The tunnel's MTU is smaller than the link's. Limit TCP's segments from the start, since ICMP may be lost.
			"oifname " + r.names.tunnel + " tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu",
			// A Pod reaches itself through a host port or a Service.
			"iifname " + ports + " " + toItself + "ct mark set ct mark or " + loopMark,
		},
		"postrouting": {
			// Answers must come back through the host if its loopback address connects, or a Pod to itself.
			"oifname " + ports + " ip saddr 127.0.0.0/8 " + asGateway,
			"oifname " + ports + " ct mark and " + loopMark + " == " + loopMark + " " + asGateway,
			"oifname != " + ports + " ip saddr " + pods +
				" ip daddr != " + allPods + " ip daddr != @" + nodes + " masquerade",
		},
		// Without this, route_localnet would let Pods reach services that listen only on the host's loopback.
		"protect": {"iifname " + ports + " ip daddr 127.0.0.0/8 drop"},
		// Packets that connection tracking calls invalid are not forwarded. The host would answer them with a reset and
		// so end the connection.
		"invalid": {
			invalid + "fib daddr type local meta l4proto . th dport @" + anyPorts + frontends + " drop",
			invalid + "ip daddr . meta l4proto . th dport @" + oneIP + frontends + " drop",
		},
	}
}

// exempt sets the nodes to which packets of Pods go without masquerading.
func (r *rules) exempt(ctx context.Context, wanted map[netip.Addr]bool) error {
	return r.update(ctx, func(nft knftables.Interface, tx *knftables.Transaction, _ forwarded) error {
		listed, err := nft.ListElements(ctx, "set", nodes)
		if knftables.IsNotFound(err) {
			r.skeleton(tx)
		} else if err != nil {
			return fmt.Errorf("list nftables set %s of table %s: %w", nodes, r.names.gateway, err)
		}
		present := map[string]bool{}
		for _, e := range listed {
			present[e.Key[0]] = true
			if address, err := netip.ParseAddr(e.Key[0]); err != nil || !wanted[address] {
				tx.Delete(&knftables.Element{Set: nodes, Key: e.Key})
			}
		}
		for address := range wanted {
			if !present[address.String()] {
				tx.Add(&knftables.Element{Set: nodes, Key: []string{address.String()}})
			}
		}
		return nil
	})
}

// update runs a transaction with the operations that change adds. It first drops the ports of dead sandboxes, so that
// others can have them.
func (r *rules) update(ctx context.Context, change changeOfRules) error {
	dropped, err := r.write(ctx, change)
	if err != nil || len(dropped) == 0 {
		return err
	}
	return r.endTranslated(dropped)
}

// changeOfRules adds operations to a transaction.
type changeOfRules func(nft knftables.Interface, tx *knftables.Transaction, now forwarded) error

// forwarded is what update finds before a change.
type forwarded struct {
	ports map[element]string  // the value of each slot in the maps
	held  map[netip.Addr]bool // the addresses to which ports may be forwarded
}

// write does the part of update that needs the lock. It returns the addresses whose ports it has dropped.
func (r *rules) write(ctx context.Context, change changeOfRules) (dropped map[netip.Addr]bool, err error) {
	nft, err := r.open()
	if err != nil {
		return nil, err
	}
	r.changing.Lock()
	defer r.changing.Unlock()
	present, err := r.elements(ctx, nft)
	if err != nil {
		return nil, err
	}
	held, err := r.held() // must come after the list: a sandbox gets its address before its ports
	if err != nil {
		return nil, err
	}
	tx := nft.NewTransaction()
	dropped = drop(tx, present, held)
	if err := change(nft, tx, forwarded{ports: present, held: held}); err != nil || tx.NumOperations() == 0 {
		return nil, err
	}
	return dropped, nft.Run(ctx, tx)
}

// tidy drops the ports of sandboxes that are gone.
func (r *rules) tidy(ctx context.Context) error {
	nothing := func(knftables.Interface, *knftables.Transaction, forwarded) error { return nil }
	return r.update(ctx, nothing)
}

// whole reports whether every chain has the right number of rules.
func (r *rules) whole(ctx context.Context, nft knftables.Interface) (bool, error) {
	listed, err := nft.ListRules(ctx, "")
	if knftables.IsNotFound(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("list rules of nftables table %s: %w", r.names.gateway, err)
	}
	count := map[string]int{}
	for _, rule := range listed {
		count[rule.Chain]++
	}
	chains := r.chains()
	for _, name := range slices.Sorted(maps.Keys(chains)) {
		if count[name] != len(chains[name]) {
			return false, nil
		}
	}
	return true, nil
}

// destroy removes the table. A missing one is no error.
func (r *rules) destroy(ctx context.Context) error {
	nft, err := r.open()
	if err != nil {
		return err
	}
	r.written.Store(false)
	tx := nft.NewTransaction()
	tx.Add(&knftables.Table{}) // deleting a missing table would fail
	tx.Delete(&knftables.Table{})
	if err := nft.Run(ctx, tx); err != nil {
		return fmt.Errorf("remove nftables table %s: %w", r.names.gateway, err)
	}
	return nil
}
