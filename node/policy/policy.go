// Package policy enforces NetworkPolicies for the Pods of a node, in both directions. Servers have already resolved the
// selectors to addresses. This package turns them into its own nftables table and touches nothing else. It never looks
// at Pods, and can rebuild all its state. DESIGN.md explains the table and what is guaranteed when. Start at
// Enforcer.Apply; render is pure and computes the table's content.
package policy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net/netip"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/nft"
)

// Config configures an Enforcer.
type Config struct {
	Cluster string // the cluster's id; it is part of the table's name, so that two clusters can share a host
	Node    string // this node's name; the Peer of that name has the range of its Pods
	Log     *slog.Logger
}

// Enforcer keeps the table in line with a Network. It is not safe for concurrent use.
type Enforcer struct {
	config Config
	table  string                        // the name of the table in use, one of two
	spare  string                        // the other name
	own    netip.Prefix                  // the last known range of this node's Pods
	parts  map[types.NamespacedName]part // the rendered policies
	left   string                        // fingerprint of the table after the last change
	have   *ruleset                      // what the table holds; nil if unknown
	open   func(table string) (knftables.Interface, error)
}

// New returns an Enforcer. It changes nothing before the first Apply.
func New(config Config) *Enforcer {
	sum := sha256.Sum256([]byte(config.Cluster))
	name := "ms-" + hex.EncodeToString(sum[:4]) + "-policy"
	return &Enforcer{
		config: config,
		table:  name,
		spare:  name + "-2",
		parts:  map[types.NamespacedName]part{},
		open:   opener(),
	}
}

// opener returns a function that opens tables. It checks only once for each table what this host's nft can do.
func opener() func(table string) (knftables.Interface, error) {
	opened := map[string]knftables.Interface{}
	return func(table string) (knftables.Interface, error) {
		if opened[table] == nil {
			nft, err := knftables.New(knftables.IPv4Family, table)
			if err != nil {
				return nil, fmt.Errorf("nftables (Debian package nftables): %w", err)
			}
			opened[table] = nft
		}
		return opened[table], nil
	}
}

// Table returns the name of the nftables table, of family ip. It changes each time the table is rebuilt.
func (e *Enforcer) Table() string { return e.table }

// Apply brings the table in line with n. During a change, no packet passes that both the old and the new policies
// forbid; see DESIGN.md. If nothing has changed, Apply checks the table and repairs it if necessary. Without policies
// there is no table. After an error, the table is unchanged or the next call rebuilds it.
func (e *Enforcer) Apply(ctx context.Context, n *link.Network, changed link.NetworkChange) error {
	unchanged := !changed.Any()
	if !unchanged && !changed.Whole && !changed.Peers && !changed.Policies {
		return nil // only Services have changed
	}
	if e.have != nil && (changed.Whole || unchanged) {
		if err := e.verify(); err != nil {
			return err
		}
		if e.have != nil && unchanged {
			return nil
		}
	}
	return e.write(ctx, e.render(n))
}

// write makes the table hold want. It adds new chains in a transaction of their own before any Pod uses them.
func (e *Enforcer) write(ctx context.Context, want *ruleset) error {
	if e.have == nil {
		return e.rebuild(ctx, want)
	}
	if err := e.change(ctx, e.have.with(want)); err != nil {
		return err
	}
	return e.change(ctx, want)
}

// change turns the known content of the table into want, in one transaction.
func (e *Enforcer) change(ctx context.Context, want *ruleset) (err error) {
	have := e.have
	e.have = nil
	changed, err := e.run(ctx, e.table, func(tx *knftables.Transaction) { update(tx, have, want) })
	if err == nil && changed {
		e.left, err = fingerprint(e.table)
	}
	if err == nil {
		e.have = want
	}
	return err
}

// rebuild creates a new table beside the existing one, and only then removes the old table.
func (e *Enforcer) rebuild(ctx context.Context, want *ruleset) error {
	standing, err := nft.HasRules(e.table)
	if err != nil {
		return err
	}
	if standing {
		e.table, e.spare = e.spare, e.table
	}
	fill := func(tx *knftables.Transaction) {
		remove(tx)
		update(tx, &ruleset{}, want)
	}
	if _, err := e.run(ctx, e.table, fill); err != nil {
		return err
	}
	if _, err := e.run(ctx, e.spare, remove); err != nil {
		return err
	}
	if e.left, err = fingerprint(e.table); err == nil {
		e.have = want
	}
	return err
}

// run executes the transaction that fill writes. It reports whether there was anything to do.
func (e *Enforcer) run(ctx context.Context, table string, fill func(*knftables.Transaction)) (changed bool, err error) {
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

// verify checks that nobody else has changed the table. If someone has, its content counts as unknown.
func (e *Enforcer) verify() error {
	found, err := fingerprint(e.table)
	if err != nil {
		return err
	}
	if found != e.left {
		e.config.Log.Warn("another program changed the table of network policies: rebuilding it",
			"table", e.table)
		e.have = nil
	}
	return nil
}

// Cleanup removes the table and with it all restrictions. A missing table is no error.
func (e *Enforcer) Cleanup(ctx context.Context) error {
	e.have = nil
	return e.write(ctx, &ruleset{})
}

// fingerprint returns a digest of the table's rules and of the Pods in its verdict maps. It changes whenever somebody
// edits them. A missing table has the digest of an empty one.
func fingerprint(table string) (string, error) {
	found, err := nft.Rules(table)
	if err != nil {
		return "", err
	}
	for _, name := range []string{egress, ingress} {
		pods, err := nft.Elements(table, name)
		if err != nil {
			return "", err
		}
		found += fmt.Sprintf(" %s %v", name, pods)
	}
	return found, nil
}
