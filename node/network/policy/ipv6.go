package policy

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/network/nft"
)

// PodIPv6 is the IPv6 of a node's Pods.
type PodIPv6 interface {
	// IPv6Address returns the IPv6 address of the Pod with an IPv4 address.
	IPv6Address(pod netip.Addr) netip.Addr
	// EnableIPv6 lets the Pods connect to IPv6 addresses. Later calls correct drift.
	EnableIPv6(ctx context.Context) error
	DisableIPv6(ctx context.Context) error
}

// ApplyIPv6 is like Apply for the table of IPv6, and turns the Pods' IPv6 on or off as n's settings say. It is on only
// while that table is in place. Calls must not overlap.
func (e *Enforcer) ApplyIPv6(ctx context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	pods := e.config.IPv6
	if !n.Settings.IPv6 {
		if !changed.Full {
			return nil
		}
		if err := pods.DisableIPv6(ctx); err != nil {
			return err
		}
		return e.ipv6.retire(ctx)
	}
	err := e.ipv6.Apply(ctx, n, changed)
	switch {
	case ctx.Err() != nil: // an agent that stops leaves everything in place
		return err
	case err != nil:
		return errors.Join(err, pods.DisableIPv6(ctx))
	case changed.Full || !changed.Any():
		return pods.EnableIPv6(ctx)
	}
	return nil
}

// retire removes the table if there is one, and ends its repairs. Without a table, it runs no program.
func (e *Enforcer) retire(ctx context.Context) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.desired, e.applied = nil, nil
	for _, table := range []string{e.table, e.spareTable} {
		exists, err := e.hasRules(table)
		if exists {
			_, err = e.runTransaction(ctx, table, nft.DeleteTable)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ipv6Egress is the only direction of IPv6: node/network/podnet lets no connection reach a Pod's IPv6 address.
var ipv6Egress = direction{name: egress, peerAddress: "ip6 daddr", isIPv6: true}

// newIPv6Ruleset returns what the table of IPv6 holds apart from policies.
func newIPv6Ruleset() *ruleset {
	rules := []string{established, "ip6 saddr vmap @" + egress}
	return &ruleset{
		chains: map[string]chain{
			egress: {hook: knftables.ForwardHook, rules: rules},
			input:  {hook: knftables.InputHook, rules: rules},
		},
		sets: map[string]*set{egress: {nftType: "ipv6_addr : verdict", elements: map[string]string{}}},
	}
}

// renderIPv6Policy is like renderPolicy for the table of IPv6.
func (e *Enforcer) renderIPv6Policy(p *nodeproto.Policy, podCIDR netip.Prefix) renderedPolicy {
	out := renderedPolicy{policy: p, podCIDR: podCIDR}
	if p.Egress == nil {
		return out
	}
	for _, pod := range podsIn(p, podCIDR) {
		out.pods = append(out.pods, e.config.IPv6.IPv6Address(netip.MustParseAddr(pod)).String())
	}
	if len(out.pods) > 0 {
		out.addChain(ipv6Egress, withoutPods(*p.Egress))
	}
	return out
}

// withoutPods returns the parts of rules that are not about Pods, since IPv6 leads to none.
func withoutPods(rules []nodeproto.PolicyRule) (outside []nodeproto.PolicyRule) {
	isNamed := func(port nodeproto.PolicyPort) bool { return len(port.Pods) > 0 }
	for _, rule := range rules {
		outside = append(outside, nodeproto.PolicyRule{
			Anyone: rule.Anyone,
			Blocks: rule.Blocks,
			Ports:  slices.DeleteFunc(slices.Clone(rule.Ports), isNamed),
			NoPort: rule.NoPort || len(rule.Ports) > 0, // this counts only if no port is left
		})
	}
	return outside
}
