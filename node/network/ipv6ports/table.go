package ipv6ports

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/node/network/nft"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
)

const (
	chainDivert = "divert"
	// priorityAfterDNAT leaves a port to other software that translates it, such as Docker.
	priorityAfterDNAT = knftables.DNATPriority + "+50"
)

// table diverts IPv6 ports to the relay. Its content is all in rules, which change only with the set of ports.
type table struct {
	name  string
	relay netip.AddrPort

	client  knftables.Interface // nil until it is needed; kept because opening one runs nft
	written []string            // the rules; nil if they are unknown
}

func newTable(cluster string) *table {
	return &table{name: nft.TableName(cluster, nft.EdgePurpose), relay: relay.AddressFor(cluster)}
}

// rulesFor returns the rules that divert these ports. The node's own connections pass them too, on the device lo.
func (t *table) rulesFor(ports []relay.Port, excluded []string) []string {
	rules := []string{
		"fib daddr type != local return",
		"ip6 daddr fe80::/10 return",
		"ip6 saddr fe80::/10 return",
		"socket wildcard <= 1 return", // a process on this node has a socket for the packet
	}
	if len(excluded) > 0 {
		rules = append(rules, "ip6 saddr { "+strings.Join(excluded, ", ")+" } return")
	}
	numbers := map[relay.Frontend][]string{} // by address and protocol
	var groups []relay.Frontend
	for _, p := range ports {
		group := relay.Frontend{Address: p.Address, Protocol: p.Protocol}
		if numbers[group] == nil {
			groups = append(groups, group)
		}
		numbers[group] = append(numbers[group], fmt.Sprint(p.Number))
	}
	for _, group := range groups {
		rules = append(rules, t.divertRule(group, numbers[group]))
	}
	return rules
}

func (t *table) divertRule(group relay.Frontend, numbers []string) string {
	protocol := strings.ToLower(string(group.Protocol))
	rule := fmt.Sprintf("%s dport { %s } tproxy to %s accept", protocol, strings.Join(numbers, ", "), t.relay)
	if group.Address.IsValid() {
		return "ip6 daddr " + group.Address.String() + " " + rule
	}
	return rule
}

// divert makes the table divert exactly these ports, for all clients but the excluded addresses. It writes nothing if
// the rules are in place.
func (t *table) divert(ctx context.Context, ports []relay.Port, excluded []string) error {
	rules := t.rulesFor(ports, excluded)
	if slices.Equal(rules, t.written) && t.isIntact() {
		return nil
	}
	t.written = nil
	if err := t.write(ctx, rules); err != nil {
		return fmt.Errorf("divert IPv6 ports (needs the kernel modules nft_socket and nft_tproxy): %w", err)
	}
	t.written = rules
	return nil
}

func (t *table) isIntact() bool {
	count, err := nft.CountRules(t.name)
	return err == nil && count == len(t.written)
}

func (t *table) write(ctx context.Context, rules []string) error {
	if t.client == nil {
		client, err := nft.Open(t.name)
		if err != nil {
			return err
		}
		t.client = client
	}
	tx := t.client.NewTransaction()
	tx.Add(&knftables.Table{Comment: new("Mainstay's ports for IPv6 clients")})
	tx.Add(&knftables.Chain{
		Name:     chainDivert,
		Type:     new(knftables.FilterType),
		Hook:     new(knftables.PreroutingHook),
		Priority: new(priorityAfterDNAT),
	})
	tx.Flush(&knftables.Chain{Name: chainDivert})
	for _, rule := range rules {
		tx.Add(&knftables.Rule{Chain: chainDivert, Rule: rule})
	}
	return t.client.Run(ctx, tx)
}

// remove deletes the table if there is one. It only lists tables otherwise, which also works on a host without IPv6.
func (t *table) remove() error {
	t.written = nil
	var conn nftables.Conn
	tables, err := conn.ListTablesOfFamily(nftables.TableFamilyIPv6)
	if i := slices.IndexFunc(tables, func(found *nftables.Table) bool { return found.Name == t.name }); i >= 0 {
		conn.DelTable(tables[i])
		err = conn.Flush()
	}
	if err != nil {
		return fmt.Errorf("remove nftables table %s: %w", t.name, err)
	}
	return nil
}
