package proxy

import (
	"maps"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/knftables"
)

// program adds the operations for the table's chains, maps and sets to a transaction.
type program struct{ *knftables.Transaction }

// prepare makes the table, its maps and sets, and the chains that elements refer to. It removes nothing, and no packet
// reaches a new table before admit.
func (p program) prepare(w wants, c Config) {
	p.Add(&knftables.Table{Comment: knftables.PtrTo("Mainstay's Services")})
	for _, m := range tableMaps() {
		p.Add(m)
	}
	for _, s := range tableSets() {
		p.Add(s)
	}
	if c.Pods.IsValid() {
		p.Flush(&knftables.Set{Name: setPods})
		p.Add(&knftables.Element{Set: setPods, Key: []string{c.Pods.Masked().String()}})
	}
	p.chains(behindElements)
	p.chains(w.chains) // some of these jump to the chains above
}

// chains creates the wanted chains or replaces their rules.
func (p program) chains(wanted map[string]chain) {
	names := slices.Sorted(maps.Keys(wanted))
	for _, name := range names {
		p.Add(&knftables.Chain{Name: name})
		p.Flush(&knftables.Chain{Name: name})
		if seconds := wanted[name].clients; seconds > 0 {
			p.Add(&knftables.Set{
				Name:    name,
				Type:    "ipv4_addr",
				Flags:   []knftables.SetFlag{knftables.DynamicFlag, knftables.TimeoutFlag},
				Timeout: knftables.PtrTo(time.Duration(seconds) * time.Second),
			})
		}
	}
	for _, name := range names {
		for _, rule := range wanted[name].rules {
			p.Add(&knftables.Rule{Chain: name, Rule: rule})
		}
	}
}

// admit makes the base chains, by which packets reach the elements.
func (p program) admit(c Config) {
	entries := beforeElements(c.Services)
	for name, entry := range entries {
		entries[name] = chain{rules: c.usable(entry.rules)}
	}
	p.chains(entries)
	for _, h := range hooks {
		p.Add(&knftables.Chain{
			Name:     h.name,
			Type:     &h.kind,
			Hook:     &h.at,
			Priority: &h.priority,
		})
		p.Flush(&knftables.Chain{Name: h.name})
		for _, rule := range c.usable(h.rules) {
			p.Add(&knftables.Rule{Chain: h.name, Rule: rule})
		}
	}
}

// remove deletes chains that nothing refers to any more, and the sets of their clients.
func (p program) remove(chains, sets []string) {
	for _, name := range chains {
		p.Flush(&knftables.Chain{Name: name})
	}
	for _, name := range chains {
		p.Delete(&knftables.Chain{Name: name})
	}
	for _, name := range sets {
		p.Delete(&knftables.Set{Name: name})
	}
}

// delete deletes the table if there is one.
func (p program) delete() {
	p.Add(&knftables.Table{}) // deleting a missing table would fail
	p.Delete(&knftables.Table{})
}

// shared reports whether Services share a chain.
func shared(chain string) bool { return strings.HasPrefix(chain, spreadPrefix) }
