package hold

import (
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/node/network/nft"
)

const (
	// lease is how long the kernel keeps a destination, so that an agent that dies leaves no port closed.
	lease      = ingress.MaxHold
	renewAfter = lease / 4
	// maxWaiting bounds the connections that are remembered. Others are not held.
	maxWaiting = 65535

	setFrontends = "frontends"
	setNodePorts = "node-ports"
	setBalancers = "balancers"
	setPods      = "pods"
	// setSeen and setWaiting hold connections by their initial sequence number, which each retransmission repeats.
	setSeen    = "seen"
	setWaiting = "waiting"
	chainWait  = "wait"

	isSYN = "tcp flags & (syn | ack) == syn "
)

// table is the nftables table that drops the packets. It exists only during a replacement.
type table struct {
	name   string
	client knftables.Interface // nil until it is needed; kept because opening one runs nft
}

// TableName returns the name of a cluster's nftables table for holds.
func TableName(cluster string) string { return nft.TableName(cluster, nft.HoldsPurpose) }

// Cleanup removes a cluster's holds from this host.
func Cleanup(ctx context.Context, cluster string) error { return nft.Remove(ctx, TableName(cluster)) }

// write makes connections wait at exactly these destinations, for one lease.
func (t *table) write(ctx context.Context, d destinations) error {
	exists, err := nft.HasRules(t.name)
	if err != nil || !exists && d.isEmpty() {
		return err
	}
	if t.client == nil {
		if t.client, err = nft.Open(t.name); err != nil {
			return err
		}
	}
	tx := t.client.NewTransaction()
	if d.isEmpty() {
		nft.DeleteTable(tx)
	} else {
		tx.Add(&knftables.Table{Comment: new("Mainstay's connections that wait for a new Pod")})
		addSets(tx, d)
		addChains(tx, d.clients)
	}
	if err := t.client.Run(ctx, tx); err != nil {
		return fmt.Errorf("hold the connections to Pods that are being replaced: %w", err)
	}
	return nil
}

func addSets(tx *knftables.Transaction, d destinations) {
	const addressAndPort = "ipv4_addr . inet_service"
	portText := func(port uint16) string { return strconv.Itoa(int(port)) }
	bothText := func(a netip.AddrPort) string { return a.Addr().String() + " . " + portText(a.Port()) }
	replaceSet(tx, setFrontends, addressAndPort, d.frontends, bothText)
	replaceSet(tx, setPods, addressAndPort, d.pods, bothText)
	replaceSet(tx, setNodePorts, "inet_service", d.nodePorts, portText)
	replaceSet(tx, setBalancers, "ipv4_addr", d.balancers, netip.Addr.String)
	for name, timeout := range map[string]time.Duration{setWaiting: ingress.MaxHold, setSeen: traffic.MaxReplacement} {
		tx.Add(&knftables.Set{
			Name:    name,
			TypeOf:  "tcp sequence",
			Flags:   []knftables.SetFlag{knftables.DynamicFlag, knftables.TimeoutFlag},
			Timeout: &timeout,
			Size:    new(uint64(maxWaiting)),
		})
	}
}

// replaceSet gives a set new elements, which expire after a lease.
func replaceSet[K comparable](tx *knftables.Transaction, name, kind string, keys map[K]bool, text func(K) string) {
	tx.Add(&knftables.Set{
		Name:    name,
		Type:    kind,
		Flags:   []knftables.SetFlag{knftables.TimeoutFlag},
		Timeout: new(lease),
	})
	tx.Flush(&knftables.Set{Name: name})
	for key := range keys {
		tx.Add(&knftables.Element{Set: name, Key: strings.Split(text(key), " . ")})
	}
}

// addChains adds the rules. They drop a packet before conntrack has confirmed its connection, so each retransmission
// is translated anew.
func addChains(tx *knftables.Transaction, clients netip.Prefix) {
	add := func(chain *knftables.Chain, rules ...string) {
		tx.Add(chain)
		tx.Flush(&knftables.Chain{Name: chain.Name})
		for _, rule := range rules {
			tx.Add(&knftables.Rule{Chain: chain.Name, Rule: rule})
		}
	}
	add(&knftables.Chain{Name: chainWait},
		"tcp sequence != @"+setSeen+" add @"+setSeen+" { tcp sequence } add @"+setWaiting+" { tcp sequence }",
		"tcp sequence @"+setWaiting+" drop")
	frontendRules := []string{
		isSYN + "ip daddr . tcp dport @" + setFrontends + " goto " + chainWait,
		isSYN + "ip daddr @" + setBalancers + " return",
		isSYN + "tcp dport @" + setNodePorts + " fib daddr type local goto " + chainWait,
	}
	add(baseChain("prerouting", knftables.PreroutingHook, knftables.ManglePriority), frontendRules...)
	add(baseChain("output", knftables.OutputHook, knftables.ManglePriority), frontendRules...)
	var podRules []string
	if clients.IsValid() {
		fromPods := "ip saddr " + clients.Masked().String()
		podRules = append(podRules, isSYN+fromPods+" ip daddr . tcp dport @"+setPods+" goto "+chainWait)
	}
	add(baseChain("redirected", knftables.PreroutingHook, knftables.DNATPriority+"+5"), podRules...)
}

func baseChain(name string, hook knftables.BaseChainHook, priority knftables.BaseChainPriority) *knftables.Chain {
	return &knftables.Chain{
		Name:     name,
		Type:     new(knftables.FilterType),
		Hook:     &hook,
		Priority: &priority,
	}
}
