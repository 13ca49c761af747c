package dns

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
)

const (
	// maxStandbys is how many other nodes share the questions of one that is down: enough that some of them work, and
	// few enough that the table seldom changes.
	maxStandbys = 3
	// checkEvery is the number of Apply calls without a change between two checks of the table.
	checkEvery = 12
	// beforeServices is the priority of the table's NAT chain. The proxy does not touch packets that this chain has
	// translated.
	beforeServices = knftables.DNATPriority + "-10"
)

// Standby makes the kernel send DNS questions of this node's Pods to other nodes while the agent here does not listen.
// That works at once when the agent ends, even if it is killed.
//
// Refusing the questions would not be enough: the kernel sends each Pod only one refusal a second, and resolvers wait
// seconds for a question without any reply. Questions that the agent answers are not tracked. Otherwise the kernel
// would remember their translation for half a minute, and a resolver that reuses a port would still reach the agent
// that is gone, or another node that has died since.
//
// All rules are in one nftables table, which outlives the process. Standby is not safe for concurrent use.
type Standby struct {
	node, table string
	log         *slog.Logger
	nft         knftables.Interface // nil before it is first needed
	have        []knftables.Rule    // the table's content; without any, there is no table
	known       bool                // have is up to date
	quiet       int                 // calls without a change since the last check
	failed      bool                // the last write failed, and that was logged
}

// NewStandby returns the Standby of a node. It changes nothing before the first Apply.
func NewStandby(cluster, node string, log *slog.Logger) *Standby {
	sum := sha256.Sum256([]byte(cluster))
	return &Standby{node: node, table: "ms-" + hex.EncodeToString(sum[:4]) + "-names", log: log}
}

// Apply updates the rules; see routing.Router. It is no error if the kernel does not support rules that match sockets:
// Pods then wait until the agent is back.
func (s *Standby) Apply(ctx context.Context, n *link.Network, changed link.NetworkChange) error {
	concerned := changed.Whole || changed.Peers || slices.Contains(changed.Services, nameService)
	if !concerned && !s.isDamaged(ctx, changed) {
		return nil
	}
	s.known = s.known && !changed.Whole
	err := s.write(ctx, standbyRules(n, s.node))
	if err != nil && ctx.Err() == nil && !s.failed {
		s.log.Warn("DNS will be unavailable while this node's agent is down", "err", err)
	}
	s.failed = err != nil
	return nil
}

// Cleanup removes the table. A missing one is no error.
func (s *Standby) Cleanup(ctx context.Context) error { return s.write(ctx, nil) }

var nameService = types.NamespacedName{Namespace: object.NameServiceNamespace, Name: object.NameService}

// isDamaged reports whether the table must be written again. It checks only once in checkEvery calls without a change.
func (s *Standby) isDamaged(ctx context.Context, changed link.NetworkChange) bool {
	if changed.Any() || len(s.have) == 0 {
		return false
	}
	if s.quiet++; s.quiet < checkEvery {
		return false
	}
	s.quiet = 0
	listed, err := s.nft.ListRules(ctx, "")
	s.known = err == nil && len(listed) == len(s.have)
	return !s.known
}

// The table's chains.
const (
	untrackedQuestions = "questions"
	untrackedAnswers   = "answers"
	elsewhere          = "elsewhere"
)

// standbyChains returns the table's chains. The first two come before connection tracking.
func standbyChains() []*knftables.Chain {
	return []*knftables.Chain{
		{
			Name:     untrackedQuestions,
			Type:     knftables.PtrTo(knftables.FilterType),
			Hook:     knftables.PtrTo(knftables.PreroutingHook),
			Priority: knftables.PtrTo(knftables.RawPriority),
		},
		{
			Name:     untrackedAnswers,
			Type:     knftables.PtrTo(knftables.FilterType),
			Hook:     knftables.PtrTo(knftables.OutputHook),
			Priority: knftables.PtrTo(knftables.RawPriority),
		},
		{
			Name:     elsewhere,
			Type:     knftables.PtrTo(knftables.NATType),
			Hook:     knftables.PtrTo(knftables.PreroutingHook),
			Priority: knftables.PtrTo(beforeServices),
		},
	}
}

// write makes the table hold these rules. Without rules, it removes the table.
func (s *Standby) write(ctx context.Context, rules []knftables.Rule) error {
	if s.known && slices.Equal(s.have, rules) {
		return nil
	}
	if s.nft == nil {
		nft, err := knftables.New(knftables.IPv4Family, s.table)
		if err != nil {
			return fmt.Errorf("nftables (Debian package nftables): %w", err)
		}
		s.nft = nft
	}
	tx := s.nft.NewTransaction()
	tx.Add(&knftables.Table{Comment: knftables.PtrTo("Mainstay's names, while its agent is away")})
	if len(rules) == 0 {
		tx.Delete(&knftables.Table{}) // it exists now: deleting a missing one would fail
	} else {
		replaceRules(tx, rules)
	}
	s.known = false
	if err := s.nft.Run(ctx, tx); err != nil {
		return fmt.Errorf("write nftables table %s: %w", s.table, err)
	}
	s.have = rules
	s.known = true
	return nil
}

// replaceRules replaces the rules but keeps the chains: while a base chain is replaced, packets would miss both.
func replaceRules(tx *knftables.Transaction, rules []knftables.Rule) {
	for _, chain := range standbyChains() {
		tx.Add(chain)
		tx.Flush(chain)
	}
	for _, rule := range rules {
		tx.Add(&rule)
	}
}

// standbyRules returns rules that send questions for the node's own address to other nodes if no socket listens on it.
// Questions for the cluster's nameserver always go to other nodes: a Pod asks it only after its own node has not
// answered. There are no rules if there is no other node.
func standbyRules(n *link.Network, node string) []knftables.Rule {
	own, err := netip.ParsePrefix(n.Peers[node].PodCIDR)
	if err != nil || !own.Addr().Is4() {
		return nil // the node has no range yet
	}
	pods := own.Masked()
	gateway := pods.Addr().Next()
	others := standbys(n.EndpointSlicesOf(nameService), gateway)
	if len(others) == 0 {
		return nil
	}
	var draws []string
	for i, other := range others {
		draws = append(draws, strconv.Itoa(i)+" : "+other.String())
	}
	question := "ip saddr " + pods.String() + " meta l4proto { tcp, udp } th dport 53 ip daddr "
	draw := fmt.Sprintf(" dnat to numgen random mod %d map { %s }", len(draws), strings.Join(draws, ", "))
	untrackQuestion := fmt.Sprintf("ip saddr %s ip daddr %s udp dport 53 socket wildcard 0 notrack", pods, gateway)
	untrackAnswer := fmt.Sprintf("ip saddr %s ip daddr %s udp sport 53 notrack", gateway, pods)
	rules := []knftables.Rule{
		{Chain: untrackedQuestions, Rule: untrackQuestion},
		{Chain: untrackedAnswers, Rule: untrackAnswer},
		{Chain: elsewhere, Rule: question + gateway.String() + " socket wildcard 0 accept"},
		{Chain: elsewhere, Rule: question + gateway.String() + draw},
	}
	if svc := n.Services[nameService]; svc != nil {
		if address, err := netip.ParseAddr(svc.Spec.ClusterIP); err == nil {
			rules = append(rules, knftables.Rule{Chain: elsewhere, Rule: question + address.String() + draw})
		}
	}
	return rules
}

// standbys returns the nameservers that follow the node's own in the order of addresses. So each node has different
// ones.
func standbys(all []*discoveryv1.EndpointSlice, own netip.Addr) []netip.Addr {
	var after, before []netip.Addr
	for _, slice := range all {
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready != nil && !*e.Conditions.Ready || len(e.Addresses) == 0 {
				continue
			}
			address, err := netip.ParseAddr(e.Addresses[0])
			switch {
			case err != nil || !address.Is4() || address == own:
			case own.Less(address):
				after = append(after, address)
			default:
				before = append(before, address)
			}
		}
	}
	slices.SortFunc(after, netip.Addr.Compare)
	slices.SortFunc(before, netip.Addr.Compare)
	ring := slices.Compact(append(after, before...))
	return ring[:min(len(ring), maxStandbys)]
}
