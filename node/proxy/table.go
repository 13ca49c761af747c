package proxy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sigs.k8s.io/knftables"
)

// open chooses the table to use: the one that exists, if any.
func (p *Proxy) open(ctx context.Context) error {
	if p.name != "" {
		return nil
	}
	name := TableName(p.config.Cluster)
	usual, err := p.hasRules(name)
	if err != nil {
		return err
	}
	if other, err := p.hasRules(spareOf(name)); err != nil {
		return err
	} else if other && !usual {
		name = spareOf(name)
	}
	if err := p.use(name); err != nil {
		return err
	}
	p.config.blind = p.lacksSocketMatch(ctx)
	return nil
}

func (p *Proxy) use(name string) (err error) {
	p.nft, p.table, err = p.connect(name)
	p.name = name
	return err
}

// spareOf returns the other of a cluster's two table names. If one table cannot be changed, a new one with the other
// name replaces it.
func spareOf(name string) string {
	const second = "-2"
	if usual, ok := strings.CutSuffix(name, second); ok {
		return usual
	}
	return name + second
}

func (p *Proxy) run(ctx context.Context, fill func(program)) error {
	tx := p.nft.NewTransaction()
	if fill(program{tx}); tx.NumOperations() == 0 {
		return nil
	}
	return p.nft.Run(ctx, tx)
}

// write makes the table hold exactly w, whatever it holds now. Between its steps, each Service is routed either the old
// or the new way.
func (p *Proxy) write(ctx context.Context, w wants) error {
	if err := p.run(ctx, func(to program) { to.prepare(w, p.config) }); err != nil {
		return err
	}
	var held []element
	for _, set := range checkedSets() {
		list, err := p.table.list(set)
		if err != nil {
			return err
		}
		held = append(held, list...)
	}
	if err := p.table.change(differ(held, w.elements)); err != nil {
		return err
	}
	chains, sets, err := p.unwanted(ctx, w)
	if err != nil {
		return err
	}
	return p.run(ctx, func(to program) {
		to.admit(p.config)
		to.remove(chains, sets)
	})
}

// unwanted returns the chains and sets of clients that the table has and w does not.
func (p *Proxy) unwanted(ctx context.Context, w wants) (chains, sets []string, err error) {
	if chains, err = p.nft.List(ctx, "chains"); err != nil {
		return nil, nil, fmt.Errorf("list chains: %w", err)
	}
	if sets, err = p.nft.List(ctx, "sets"); err != nil {
		return nil, nil, fmt.Errorf("list sets: %w", err)
	}
	entries := beforeElements(p.config.Services)
	chains = slices.DeleteFunc(chains, func(name string) bool {
		for _, known := range []map[string]chain{w.chains, behindElements, entries} {
			if _, ok := known[name]; ok {
				return true
			}
		}
		return slices.ContainsFunc(hooks, func(h hook) bool { return h.name == name })
	})
	sets = slices.DeleteFunc(sets, func(name string) bool {
		isNamed := func(s *knftables.Set) bool { return s.Name == name }
		isPartOfRule := strings.HasPrefix(name, "__") // an anonymous set, removed with its rule
		return isPartOfRule || w.chains[name].clients > 0 || slices.ContainsFunc(tableSets(), isNamed)
	})
	return chains, sets, nil
}

// rebuild makes the spare table when the one in use cannot be changed into w, because another version of Mainstay made
// it or someone else changed it. Clients lose their session affinity.
func (p *Proxy) rebuild(ctx context.Context, w wants, why error) error {
	if ctx.Err() != nil {
		return why
	}
	p.config.Log.Warn("rebuilding the table of Services", "table", p.name, "err", why)
	inUse := p.name
	err := p.use(spareOf(inUse))
	if err == nil {
		err = p.run(ctx, program.delete) // remains of an earlier attempt
	}
	if err == nil {
		err = p.write(ctx, w)
	}
	if err != nil {
		return errors.Join(err, p.use(inUse))
	}
	return nil
}

// removeSpare removes the table that is not in use, if it exists.
func (p *Proxy) removeSpare(ctx context.Context) error {
	spare := spareOf(p.name)
	if exists, err := p.hasRules(spare); err != nil || !exists {
		return err
	}
	return remove(ctx, spare)
}

// change replaces before by after in the table. Both belong to the same few Services. Most changes need no new chains,
// only elements.
func (p *Proxy) change(ctx context.Context, l *ledger, before, after wants) error {
	came, chains, sets := l.chains(before, after)
	if err := p.run(ctx, func(to program) { to.chains(came) }); err != nil {
		return err
	}
	gone, added := differ(before.elements, after.elements)
	if err := p.table.change(gone, added); err != nil {
		return err
	}
	l.tally(gone, added)
	if err := p.run(ctx, func(to program) { to.remove(chains, sets) }); err != nil {
		return err
	}
	if len(came)+len(chains) == 0 {
		return nil
	}
	rules, err := p.table.rules()
	l.rules = rules
	return err
}

// Cleanup removes a cluster's tables for Services. Missing ones are no error. Existing connections continue.
func Cleanup(ctx context.Context, cluster string) error {
	name := TableName(cluster)
	return errors.Join(remove(ctx, name), remove(ctx, spareOf(name)))
}

func remove(ctx context.Context, table string) error {
	nft, err := knftables.New(knftables.IPv4Family, table)
	if err != nil {
		return fmt.Errorf("nftables (Debian package nftables): %w", err)
	}
	tx := nft.NewTransaction()
	program{tx}.delete()
	if err := nft.Run(ctx, tx); err != nil {
		return fmt.Errorf("remove nftables table %s: %w", table, err)
	}
	return nil
}
