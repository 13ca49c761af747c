// Package policy enforces NetworkPolicies for the Pods of a node, in both directions. Servers have already resolved the
// selectors to addresses. This package turns them into its own nftables table and touches nothing else. It never looks
// at Pods, and can rebuild all its state. DESIGN.md explains the table and what is guaranteed when. Start at
// Enforcer.Apply; render is pure and computes the table's content.
package policy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/network/nft"
)

// Config configures an Enforcer.
type Config struct {
	Cluster string // the cluster ID; it is part of the table's name, so that two clusters can share a host
	Node    string // this node's name; the Peer with that name has the node's Pod CIDR
	Log     *slog.Logger
	IPv6    PodIPv6 // needed only by ApplyIPv6
}

// Enforcer keeps the table in sync with a Network. Its methods are safe for concurrent use.
type Enforcer struct {
	config Config
	name   string    // the first of the table's two names
	ipv6   *Enforcer // keeps the table of IPv6; nil in that Enforcer itself

	mu              sync.Mutex                              // guards the fields below; held during checks and writes
	desired         *ruleset                                // what the table should hold; nil before the first Apply
	table           string                                  // name of the table in use
	spareTable      string                                  // name for the next rebuild
	podCIDR         netip.Prefix                            // the last known range of this node's Pods
	rendered        map[types.NamespacedName]renderedPolicy // the rendered policies
	lastFingerprint string                                  // fingerprint of the table after the last change
	applied         *ruleset                                // what the table holds; nil if unknown

	// Access to the kernel. Tests replace it.
	open        func(table string) (knftables.Interface, error)
	hasRules    func(table string) (bool, error)
	fingerprint func(table string) (string, error)
}

// New returns an Enforcer. It changes nothing before the first Apply.
func New(config Config) *Enforcer {
	e := newTableEnforcer(config, nft.TableName(config.Cluster, "policy"))
	e.ipv6 = newTableEnforcer(config, e.name+nft.IPv6Suffix)
	return e
}

func newTableEnforcer(config Config, name string) *Enforcer {
	return &Enforcer{
		config:     config,
		name:       name,
		table:      name,
		spareTable: name + "-2",
		rendered:   map[types.NamespacedName]renderedPolicy{},

		open:        newTableOpener(),
		hasRules:    nft.HasRules,
		fingerprint: fingerprint,
	}
}

// newTableOpener returns a function that opens tables. It probes the features of this host's nft only once per table.
func newTableOpener() func(table string) (knftables.Interface, error) {
	opened := map[string]knftables.Interface{}
	return func(table string) (knftables.Interface, error) {
		if opened[table] == nil {
			client, err := nft.Open(table)
			if err != nil {
				return nil, err
			}
			opened[table] = client
		}
		return opened[table], nil
	}
}

// Table returns the name of the nftables table, of family ip. The name alternates between two values as the table is
// rebuilt.
func (e *Enforcer) Table() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.table
}

// Name returns the table's base name. Unlike the result of Table, it never has the suffix "-2". The
// name of the table of IPv6 begins with it.
func (e *Enforcer) Name() string { return e.name }

// Apply syncs the table with n. During a change, no packet passes that both the old and the new policies forbid; see
// DESIGN.md. If nothing has changed, Apply checks the table and corrects drift. Without policies there is no table.
// After an error, the table is unchanged or the next call rebuilds it.
func (e *Enforcer) Apply(ctx context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	unchanged := !changed.Any()
	if !unchanged && !changed.Full && !changed.Peers && !changed.Policies {
		return nil // only Services have changed
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.applied != nil && (changed.Full || unchanged) {
		if err := e.detectDrift(); err != nil {
			return err
		}
		if e.applied != nil && unchanged {
			return nil
		}
	}
	return e.syncTable(ctx, e.render(n))
}

// Repair checks the tables, and rebuilds them as of the last Apply if necessary. It needs no Network, so it need not
// wait for the other parts of the node's network.
func (e *Enforcer) Repair(ctx context.Context) error {
	return errors.Join(e.repairTable(ctx), e.ipv6.repairTable(ctx))
}

func (e *Enforcer) repairTable(ctx context.Context) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.applied != nil {
		if err := e.detectDrift(); err != nil {
			return err
		}
	}
	if e.applied != nil || e.desired == nil {
		return nil
	}
	return e.rebuild(ctx, e.desired)
}

// syncTable makes the table hold want. It adds new chains in a separate transaction before any Pod uses them.
func (e *Enforcer) syncTable(ctx context.Context, want *ruleset) error {
	e.desired = want
	if e.applied == nil {
		return e.rebuild(ctx, want)
	}
	if err := e.applyDiff(ctx, e.applied.withAdditions(want)); err != nil {
		return err
	}
	return e.applyDiff(ctx, want)
}

// applyDiff turns the known content of the table into want, in one transaction.
func (e *Enforcer) applyDiff(ctx context.Context, want *ruleset) (err error) {
	have := e.applied
	e.applied = nil
	changed, err := e.runTransaction(ctx, e.table, func(tx *knftables.Transaction) { diffRulesets(tx, have, want) })
	if err == nil && changed {
		e.lastFingerprint, err = e.fingerprint(e.table)
	}
	if err == nil {
		e.applied = want
	}
	return err
}

// rebuild creates a new table alongside the existing one, and only then removes the old table.
func (e *Enforcer) rebuild(ctx context.Context, want *ruleset) error {
	exists, err := e.hasRules(e.table)
	if err != nil {
		return err
	}
	if exists {
		e.table, e.spareTable = e.spareTable, e.table
	}
	fill := func(tx *knftables.Transaction) {
		nft.DeleteTable(tx)
		diffRulesets(tx, &ruleset{}, want)
	}
	if _, err := e.runTransaction(ctx, e.table, fill); err != nil {
		return err
	}
	if _, err := e.runTransaction(ctx, e.spareTable, nft.DeleteTable); err != nil {
		return err
	}
	if e.lastFingerprint, err = e.fingerprint(e.table); err == nil {
		e.applied = want
	}
	return err
}

// runTransaction executes the transaction that fill writes. It reports whether there was anything to do.
func (e *Enforcer) runTransaction(
	ctx context.Context, table string, fill func(*knftables.Transaction),
) (changed bool, err error) {
	nft, err := e.open(table)
	if err != nil {
		return false, err
	}
	tx := nft.NewTransaction()
	if fill(tx); tx.NumOperations() == 0 {
		return false, nil
	}
	if err := nft.Run(ctx, tx); err != nil {
		return false, fmt.Errorf("write nftables table %s: %w", table, err)
	}
	return true, nil
}

// detectDrift marks the table's content as unknown if another process has changed the table.
func (e *Enforcer) detectDrift() error {
	found, err := e.fingerprint(e.table)
	if err != nil {
		return err
	}
	rules, _, _ := strings.Cut(found, " ")
	flushed := nft.IsEmpty(rules) && len(e.applied.chains) > 0 // the flush may predate lastFingerprint
	if found != e.lastFingerprint || flushed {
		e.config.Log.Warn("drift detected in the NetworkPolicy table; rebuilding it",
			"table", e.table)
		e.applied = nil
	}
	return nil
}

// Cleanup removes the tables and with them all restrictions. A missing table is not an error.
func (e *Enforcer) Cleanup(ctx context.Context) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.applied = nil
	return errors.Join(e.syncTable(ctx, &ruleset{}), e.ipv6.retire(ctx))
}

// fingerprint returns a digest of the table's rules and of the Pods in its verdict maps. It changes whenever somebody
// edits them. A missing table has the digest of an empty one.
func fingerprint(table string) (string, error) {
	found, err := nft.RulesFingerprint(table)
	if err != nil {
		return "", err
	}
	for _, name := range []string{egress, ingress} {
		pods, err := nft.ElementsDigest(table, name)
		if err != nil {
			return "", err
		}
		found += fmt.Sprintf(" %s %v", name, pods)
	}
	return found, nil
}
