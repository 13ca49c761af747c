package staleips

import (
	"context"
	"fmt"
	"maps"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/node/network/nft"
)

const (
	mapTargets    = "targets" // client . address → target
	chainRedirect = "redirect-clients"
	addressBytes  = 4
)

// table is the nftables table with the redirects. It exists only while there are any.
type table struct {
	name   string
	client knftables.Interface // nil until it is needed; kept because opening one runs nft
}

// TableName returns the name of a cluster's nftables table for redirects.
func TableName(cluster string) string { return nft.TableName(cluster, "redirects") }

// Cleanup removes a cluster's redirects from this host.
func Cleanup(ctx context.Context, cluster string) error { return nft.Remove(ctx, TableName(cluster)) }

func (t *table) read() (map[flow]netip.Addr, error) {
	elements, err := nft.ListElements(t.name, mapTargets)
	targets := map[flow]netip.Addr{}
	for _, e := range elements {
		if len(e.Key) == 2*addressBytes && len(e.Value) == addressBytes {
			targets[flow{addressOf(e.Key[:addressBytes]), addressOf(e.Key[addressBytes:])}] = addressOf(e.Value)
		}
	}
	return targets, err
}

func addressOf(raw string) netip.Addr { return netip.AddrFrom4([addressBytes]byte([]byte(raw))) }

// write makes the table hold exactly these targets. It changes nothing if it does already.
func (t *table) write(ctx context.Context, targets map[flow]netip.Addr) error {
	present, err := t.read()
	if err != nil {
		return err
	}
	if rules, err := nft.CountRules(t.name); err != nil || rules == 1 && maps.Equal(present, targets) {
		return err
	}
	if t.client == nil {
		if t.client, err = nft.Open(t.name); err != nil {
			return err
		}
	}
	tx := t.client.NewTransaction()
	if len(targets) == 0 {
		nft.DeleteTable(tx)
	} else {
		addRule(tx)
		changeElements(tx, present, targets)
	}
	if err := t.client.Run(ctx, tx); err != nil {
		return fmt.Errorf("redirect the former addresses of Compose services: %w", err)
	}
	return forgetUDPFlows(func(f flow) bool { return present[f] != targets[f] })
}

func addRule(tx *knftables.Transaction) {
	tx.Add(&knftables.Table{Comment: new("Mainstay's redirects for former addresses of Compose services")})
	tx.Add(&knftables.Map{Name: mapTargets, Type: "ipv4_addr . ipv4_addr : ipv4_addr"})
	tx.Add(&knftables.Chain{
		Name:     chainRedirect,
		Type:     new(knftables.NATType),
		Hook:     new(knftables.PreroutingHook),
		Priority: new(knftables.DNATPriority),
	})
	tx.Flush(&knftables.Chain{Name: chainRedirect})
	tx.Add(&knftables.Rule{Chain: chainRedirect, Rule: "dnat to ip saddr . ip daddr map @" + mapTargets})
}

func changeElements(tx *knftables.Transaction, present, wanted map[flow]netip.Addr) {
	elementOf := func(f flow, target netip.Addr) *knftables.Element {
		key := []string{f.client.String(), f.address.String()}
		return &knftables.Element{Map: mapTargets, Key: key, Value: []string{target.String()}}
	}
	for f, target := range present {
		if wanted[f] != target {
			tx.Delete(elementOf(f, target))
		}
	}
	for f, target := range wanted {
		if present[f] != target {
			tx.Add(elementOf(f, target))
		}
	}
}

// forgetUDPFlows deletes the conntrack entries of some flows. UDP never closes, so a client would keep its old target.
func forgetUDPFlows(hasChanged udpFilter) error {
	if _, err := netlink.ConntrackDeleteFilters(netlink.ConntrackTable, unix.AF_INET, hasChanged); err != nil {
		return fmt.Errorf("delete UDP conntrack entries: %w", err)
	}
	return nil
}

// udpFilter selects UDP connections in the conntrack table.
type udpFilter func(flow) bool

// MatchConntrackFlow implements netlink.CustomConntrackFilter.
func (matches udpFilter) MatchConntrackFlow(c *netlink.ConntrackFlow) bool {
	client, _ := netip.AddrFromSlice(c.Forward.SrcIP)
	address, _ := netip.AddrFromSlice(c.Forward.DstIP)
	return c.Forward.Protocol == unix.IPPROTO_UDP && matches(flow{client.Unmap(), address.Unmap()})
}
