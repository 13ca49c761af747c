package servicenat

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/node/network/sockets"
)

// loadBalancerRoute returns the route by which external clients reach a port of a LoadBalancer, either at its own
// address or on all nodes. outside is the route of its node port. ok is false if there is no such route.
func loadBalancerRoute(svc *corev1.Service, port *corev1.ServicePort, outside route) (r route, ok bool) {
	assigned := traffic.BalancerOf(svc)
	r = outside
	r.port = uint16(port.Port)
	r.address, _ = netip.ParseAddr(assigned.Address)
	r.sourceRanges = sourceRanges(svc)
	r.balancerPort = !r.address.IsValid()
	return r, r.address.Is4() || slices.Contains(assigned.Ports, traffic.FormatPort(port))
}

// noClients is a range that matches no client.
var noClients = netip.MustParsePrefix("0.0.0.0/32")

// sourceRanges returns the clients to which a Service restricts its LoadBalancer, or nil if there is no restriction.
// None of the ranges overlap.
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
	var disjoint []netip.Prefix
	for _, p := range ranges {
		if !slices.ContainsFunc(disjoint, func(wider netip.Prefix) bool { return wider.Contains(p.Addr()) }) {
			disjoint = append(disjoint, p)
		}
	}
	switch {
	case len(disjoint) == 0:
		return []netip.Prefix{noClients}
	case disjoint[0].Bits() == 0:
		return nil
	}
	return disjoint
}

// addSourceRangeChain adds a chain that goes to next only for allowed clients, and returns its name. The name is a hash
// of the chain's whole content, because the old and the new chain must both work while elements change.
func (t *tableContent) addSourceRangeChain(r *route, next string) string {
	var ranges []string
	for _, p := range r.sourceRanges {
		ranges = append(ranges, p.String())
	}
	allowed := "{ " + strings.Join(ranges, ", ") + " }"
	name := "only-" + digest(r.name, r.key(), allowed, next)
	t.chains[name] = chain{rules: []string{"ip saddr != " + allowed + " return", "goto " + next}}
	return name
}

// The chain "yield" forwards connections to the node's own addresses: as external IPs, to node ports, and to the ports
// that LoadBalancers have on all nodes. It runs after everything else that may translate a packet: host ports of Pods,
// and the NAT rules of other software.
const (
	chainYield = "yield"
	// matchLocalSocket matches packets for which a process on this node has a socket. A process therefore gets its
	// connections as soon as it starts listening. The match works only for incoming packets: for outgoing ones, the
	// kernel finds the sender's socket.
	matchLocalSocket = "socket wildcard <= 1 "
	// matchPortInUse matches packets to an address and port in setInUse, where a process is known to listen.
	matchPortInUse = "ip daddr . " + byFrontend + "@" + setInUse + " "
	matchPortFree  = "ip daddr . " + byFrontend + "!= @" + setInUse + " "
	byFrontend     = "meta l4proto . th dport "
)

var (
	yieldRules = []string{
		toNode + byService + mapServices,
		toNode + byNodePort + mapNodePorts,
		toNode + byNodePort + mapYielding,
	}
	// yieldPreroutingRules are the rules for incoming packets. Most packets return at the first rule.
	yieldPreroutingRules = []string{
		byFrontend + "!= @" + setYielding + " ip daddr . " + byFrontend + "!= @" + setOutside + " return",
		matchLocalSocket + "return",
		"jump " + chainYield,
	}
	yieldOutputRules = []string{matchPortInUse + "return", "jump " + chainYield}
)

// updateInUse refreshes setInUse, the addresses and yielding ports on which processes on this node listen. The set
// is needed for connections that the node itself opens, and for kernels that cannot match sockets.
func (p *Proxy) updateInUse() error {
	state := p.applied
	if len(state.yielding)+len(state.inUse) == 0 {
		return nil
	}
	listening, err := p.listening()
	if err != nil {
		return err
	}
	nodeAddrs, err := p.addresses()
	if err != nil {
		return err
	}
	wanted := inUseElements(listening, state.yielding, nodeAddrs)
	removed, added := diffElements(state.inUse, wanted)
	if err := p.table.update(removed, added); err != nil {
		return err
	}
	state.updateDigests(removed, added)
	state.inUse = wanted
	return nil
}

// inUseElements returns the elements of setInUse for the sockets on yielding ports. nodeAddrs holds the node's
// addresses.
func inUseElements(listening []sockets.Socket, yielding map[frontend]bool, nodeAddrs []netip.Addr) (inUse []element) {
	seen := map[element]bool{}
	for _, s := range listening {
		if s.Address.IsLoopback() {
			continue
		}
		addresses := []netip.Addr{s.Address}
		if s.Address.IsUnspecified() {
			addresses = nodeAddrs
		}
		for _, address := range addresses {
			used := frontend{address, s.Protocol, s.Port}
			isWanted := yielding[used] || yielding[frontend{protocol: s.Protocol, port: s.Port}]
			if !isWanted {
				continue
			}
			e := element{Set: setInUse, Key: used.raw()}
			if !seen[e] {
				seen[e] = true
				inUse = append(inUse, e)
			}
		}
	}
	return inUse
}

// lacksSocketMatch reports whether the kernel cannot match sockets in rules, and if so logs a warning.
func (p *Proxy) lacksSocketMatch(ctx context.Context) bool {
	tx := p.nft.NewTransaction()
	tx.Add(&knftables.Table{})
	tx.Add(&knftables.Chain{Name: chainYield})
	tx.Add(&knftables.Rule{Chain: chainYield, Rule: matchLocalSocket + "return"})
	err := p.nft.Check(ctx, tx)
	if err != nil && ctx.Err() == nil {
		p.config.Log.Warn("the kernel lacks the nft_socket module: a process that starts to listen "+
			"on a Service's port receives connections only after a few seconds", "err", err)
	}
	return err != nil
}

// compatibleRules returns the rules in a form that this kernel supports.
func (c Config) compatibleRules(rules []string) []string {
	if !c.noSocketMatch {
		return rules
	}
	compatible := slices.Clone(rules)
	for i, rule := range compatible {
		if verdict, ok := strings.CutPrefix(rule, matchLocalSocket); ok {
			compatible[i] = matchPortInUse + verdict
		}
	}
	return compatible
}
