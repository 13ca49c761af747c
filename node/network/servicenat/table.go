package servicenat

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/node/network/nft"
)

// openTable chooses the table to use: the one that exists, if any.
func (p *Proxy) openTable(ctx context.Context) error {
	if p.name != "" {
		return nil
	}
	name := TableName(p.config.Cluster)
	primary, err := p.hasRules(name)
	if err != nil {
		return err
	}
	if spare, err := p.hasRules(spareTableName(name)); err != nil {
		return err
	} else if spare && !primary {
		name = spareTableName(name)
	}
	if err := p.useTable(name); err != nil {
		return err
	}
	p.config.noSocketMatch = p.lacksSocketMatch(ctx)
	return nil
}

func (p *Proxy) useTable(name string) (err error) {
	p.nft, p.table, err = p.connect(name)
	p.name = name
	return err
}

// spareTableName returns the other of a cluster's two table names. If one table cannot be changed, a new one with the
// other name replaces it.
func spareTableName(name string) string {
	const second = "-2"
	if primary, ok := strings.CutSuffix(name, second); ok {
		return primary
	}
	return name + second
}

func (p *Proxy) runTransaction(ctx context.Context, fill func(transaction)) error {
	tx := p.nft.NewTransaction()
	if fill(transaction{tx}); tx.NumOperations() == 0 {
		return nil
	}
	return p.nft.Run(ctx, tx)
}

// writeTable makes the table hold exactly content, whatever it holds now. Between its steps, each Service is routed
// either the old or the new way.
func (p *Proxy) writeTable(ctx context.Context, content tableContent) error {
	if err := p.runTransaction(ctx, func(tx transaction) { tx.ensureTable(content, p.config) }); err != nil {
		return err
	}
	var existing []element
	for _, set := range checkedSets() {
		list, err := p.table.list(set)
		if err != nil {
			return err
		}
		existing = append(existing, list...)
	}
	if err := p.table.update(diffElements(existing, content.elements)); err != nil {
		return err
	}
	chains, sets, err := p.listStale(ctx, content)
	if err != nil {
		return err
	}
	return p.runTransaction(ctx, func(tx transaction) {
		tx.writeBaseChains(p.config)
		tx.deleteChains(chains, sets)
	})
}

// listStale returns the chains and affinity sets that the table has but content does not.
func (p *Proxy) listStale(ctx context.Context, content tableContent) (chains, sets []string, err error) {
	if chains, err = p.nft.List(ctx, "chains"); err != nil {
		return nil, nil, fmt.Errorf("list chains: %w", err)
	}
	if sets, err = p.nft.List(ctx, "sets"); err != nil {
		return nil, nil, fmt.Errorf("list sets: %w", err)
	}
	entries := entryChains(p.config.Services)
	chains = slices.DeleteFunc(chains, func(name string) bool {
		for _, known := range []map[string]chain{content.chains, verdictChains, entries} {
			if _, ok := known[name]; ok {
				return true
			}
		}
		return slices.ContainsFunc(baseChains, func(h baseChain) bool { return h.name == name })
	})
	sets = slices.DeleteFunc(sets, func(name string) bool {
		isNamed := func(s *knftables.Set) bool { return s.Name == name }
		isPartOfRule := strings.HasPrefix(name, "__") // an anonymous set, removed with its rule
		return isPartOfRule || content.chains[name].affinitySeconds > 0 || slices.ContainsFunc(tableSets(), isNamed)
	})
	return chains, sets, nil
}

// rebuild writes content to the spare table and switches to it. It is called when the current table cannot be updated
// in place, because another version of Mainstay created that table or another program changed it. Clients lose their
// session affinity.
func (p *Proxy) rebuild(ctx context.Context, content tableContent, cause error) error {
	if ctx.Err() != nil {
		return cause
	}
	p.config.Log.Warn("rebuilding the Service table", "table", p.name, "err", cause)
	inUse := p.name
	err := p.useTable(spareTableName(inUse))
	if err == nil {
		// Remove the remains of an earlier attempt.
		err = p.runTransaction(ctx, func(tx transaction) { nft.DeleteTable(tx.Transaction) })
	}
	if err == nil {
		err = p.writeTable(ctx, content)
	}
	if err != nil {
		return errors.Join(err, p.useTable(inUse))
	}
	return nil
}

// removeSpare removes the table that is not in use, if it exists.
func (p *Proxy) removeSpare(ctx context.Context) error {
	spare := spareTableName(p.name)
	if exists, err := p.hasRules(spare); err != nil || !exists {
		return err
	}
	return nft.Remove(ctx, spare)
}

// applyDiff replaces before with after in the table. Both describe only the Services that changed. Most changes need no
// new chains, only elements.
func (p *Proxy) applyDiff(ctx context.Context, state *appliedState, before, after tableContent) error {
	addedChains, chains, sets := state.diffChains(before, after)
	if err := p.runTransaction(ctx, func(tx transaction) { tx.writeChains(addedChains) }); err != nil {
		return err
	}
	removed, added := diffElements(before.elements, after.elements)
	if err := p.table.update(removed, added); err != nil {
		return err
	}
	state.updateDigests(removed, added)
	if err := p.runTransaction(ctx, func(tx transaction) { tx.deleteChains(chains, sets) }); err != nil {
		return err
	}
	if len(addedChains)+len(chains) == 0 {
		return nil
	}
	rules, err := p.table.fingerprint()
	state.fingerprint = rules
	return err
}

// Cleanup removes a cluster's tables for Services. Missing tables are not an error. Existing connections continue.
func Cleanup(ctx context.Context, cluster string) error {
	name := TableName(cluster)
	return errors.Join(nft.Remove(ctx, name), nft.Remove(ctx, spareTableName(name)))
}
