package proxy

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/node/sockets"
	"github.com/mainstay-cluster/mainstay/object"
)

// balancerRoute returns the route by which external clients reach a port of a LoadBalancer, either at its own address
// or on all nodes. outside is the route of its node port. ok is false if there is no such route.
func balancerRoute(svc *corev1.Service, port *corev1.ServicePort, outside route) (r route, ok bool) {
	given := object.BalancerOf(svc)
	r = outside
	r.port = uint16(port.Port)
	r.address, _ = netip.ParseAddr(given.Address)
	r.admits = sourceRanges(svc)
	r.yields = !r.address.IsValid()
	return r, r.address.Is4() || slices.Contains(given.Ports, object.PortText(port))
}

// nobody is a range without any client.
var nobody = netip.MustParsePrefix("0.0.0.0/32")

// sourceRanges returns the clients to which a Service restricts its LoadBalancer, nil if there is no restriction. None
// of the ranges overlap.
func sourceRanges(svc *corev1.Service) []netip.Prefix {
	if len(svc.Spec.LoadBalancerSourceRanges) == 0 {
		return nil
	}
	var ranges []netip.Prefix
	for _, text := range svc.Spec.LoadBalancerSourceRanges {
		if p, err := netip.ParsePrefix(strings.TrimSpace(text)); err == nil && p.Addr().Is4() {
			ranges = append(ranges, p.Masked())
		}
	}
	slices.SortFunc(ranges, func(a, b netip.Prefix) int { return a.Bits() - b.Bits() })
	var apart []netip.Prefix
	for _, p := range ranges {
		if !slices.ContainsFunc(apart, func(wider netip.Prefix) bool { return wider.Contains(p.Addr()) }) {
			apart = append(apart, p)
		}
	}
	switch {
	case len(apart) == 0:
		return []netip.Prefix{nobody}
	case apart[0].Bits() == 0:
		return nil
	}
	return apart
}

// guard adds a chain that goes to next only for allowed clients, and returns its name. The name is a hash of the
// chain's whole content, because the old and the new chain must both work while elements change.
func (w *wants) guard(r *route, next string) string {
	var ranges []string
	for _, p := range r.admits {
		ranges = append(ranges, p.String())
	}
	admitted := "{ " + strings.Join(ranges, ", ") + " }"
	name := "only-" + digest(r.name, r.key(), admitted, next)
	w.chains[name] = chain{rules: []string{"ip saddr != " + admitted + " return", "goto " + next}}
	return name
}

// The chain "yield" forwards connections to the ports that LoadBalancers have on all nodes. It runs after everything
// else that may translate a packet: host ports of Pods, node ports, and the NAT rules of other programs.
const (
	chainYield = "yield"
	// toPrograms matches packets for which a program on this node has a socket, so a program gets its connections as
	// soon as it listens. It works only for incoming packets: for outgoing ones, the kernel finds the sender's socket.
	toPrograms = "socket wildcard <= 1 "
	// toListed matches packets to an address and port in setInUse, where a program is known to listen.
	toListed   = "ip daddr . " + byFrontend + "@" + setInUse + " "
	byFrontend = "meta l4proto . th dport "
)

var (
	yieldRules = []string{ownAddress + "return", toNode + byNodePort + mapYielding}
	// yieldArriving are the rules for incoming packets. Most packets return at the first rule.
	yieldArriving = []string{
		byFrontend + "!= @" + setYielding + " return",
		toPrograms + "return",
		"jump " + chainYield,
	}
	yieldLeaving = []string{toListed + "return", "jump " + chainYield}
)

// updateInUse refreshes setInUse, the addresses and LoadBalancer ports on which programs of this node listen. The set
// serves connections that the node itself opens, and kernels that cannot match sockets.
func (p *Proxy) updateInUse() error {
	l := p.programmed
	if len(l.yielding)+len(l.spared) == 0 {
		return nil
	}
	open, err := p.listening()
	if err != nil {
		return err
	}
	own, err := p.addresses()
	if err != nil {
		return err
	}
	wanted := sparedOf(open, l.yielding, own)
	gone, added := differ(l.spared, wanted)
	if err := p.table.change(gone, added); err != nil {
		return err
	}
	l.tally(gone, added)
	l.spared = wanted
	return nil
}

// sparedOf returns the elements of setInUse for the sockets on yielding ports. own holds the node's addresses.
func sparedOf(open []sockets.Socket, yielding map[frontend]bool, own []netip.Addr) (spared []element) {
	seen := map[element]bool{}
	for _, s := range open {
		if !yielding[frontend{protocol: s.Protocol, port: s.Port}] {
			continue
		}
		at := []netip.Addr{s.Address}
		if s.Address.IsUnspecified() {
			at = own
		}
		for _, address := range at {
			e := element{Set: setInUse, Key: frontend{address, s.Protocol, s.Port}.raw()}
			if !seen[e] {
				seen[e] = true
				spared = append(spared, e)
			}
		}
	}
	return spared
}

// lacksSocketMatch reports whether the kernel cannot match sockets in rules, and if so logs a warning.
func (p *Proxy) lacksSocketMatch(ctx context.Context) bool {
	tx := p.nft.NewTransaction()
	tx.Add(&knftables.Table{})
	tx.Add(&knftables.Chain{Name: chainYield})
	tx.Add(&knftables.Rule{Chain: chainYield, Rule: toPrograms + "return"})
	err := p.nft.Check(ctx, tx)
	if err != nil && ctx.Err() == nil {
		p.config.Log.Warn("the kernel has no rules for sockets (module nft_socket): a program that begins to listen "+
			"on a port of a LoadBalancer gets its connections only after some seconds", "err", err)
	}
	return err != nil
}

// usable returns the rules in a form that this kernel supports.
func (c Config) usable(rules []string) []string {
	if !c.blind {
		return rules
	}
	known := slices.Clone(rules)
	for i, rule := range known {
		if verdict, ok := strings.CutPrefix(rule, toPrograms); ok {
			known[i] = toListed + verdict
		}
	}
	return known
}
