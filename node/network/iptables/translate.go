package iptables

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// DefaultPool has the addresses of Compose's networks, unless the engine has other default-address-pools.
var DefaultPool = netip.MustParsePrefix("172.16.0.0/12")

// bridgePrefix begins the name of the bridge of every network that Compose creates.
const bridgePrefix = "br-"

// translatedInfix is in the name of every chain of a Translation.
const translatedInfix = "-USER"

// Translation applies the rules of DOCKER-USER that cover every network of Compose, such as "-o br-+ -j DROP", to
// packets that go elsewhere and have passed that chain. It copies those rules without their condition on the network.
type Translation struct {
	Base string       // begins the names of the new chains; a packet that a copy accepts goes to this chain
	Pool netip.Prefix // the addresses of Compose's networks; zero if they are unknown
}

// Entry returns the name of the chain that selects the packets. The names of the other chains begin with it.
func (t Translation) Entry() string { return t.Base + translatedInfix }

// IsTranslated reports whether a chain belongs to a Translation.
func IsTranslated(chain string) bool {
	return strings.HasPrefix(chain, ClusterPrefix) && strings.Contains(chain, translatedInfix)
}

// Chains returns the rules of the new chains, and the name of the one that stands for DOCKER-USER. It returns nothing
// if they would drop no packet.
func (t Translation) Chains(table Table) (chains map[string][]string, first string) {
	c := copier{Translation: t, table: table, chains: map[string][]string{}, copies: map[visit]string{}}
	first = c.copyChain(visit{chain: DockerUser})
	if !c.drops {
		return nil, ""
	}
	return c.chains, first
}

type copier struct {
	Translation
	table  Table
	chains map[string][]string
	copies map[visit]string // the name of each copy; "" if it would do nothing
	drops  bool
}

// visit is a way in which packets enter a chain.
type visit struct {
	chain   string
	isFirst bool // they have not passed the original
}

// copyChain returns the name of a chain's copy, or "" if that would do nothing. It omits the rules that packets have
// passed already: a second pass would count twice against a rate limit, and keep the owner from deleting an ipset.
func (c *copier) copyChain(v visit) string {
	if name, isDone := c.copies[v]; isDone {
		return name
	}
	var rules []string
	needed := 0 // the rules after these only return
	isFirst := v.isFirst
	for _, rule := range c.table[v.chain].Rules {
		translated, applies := c.withoutNetwork(rule)
		if !applies {
			isFirst = isFirst || rule.leavesChain()
			continue
		}
		text := c.copyRule(translated, visit{rule.Target, isFirst || translated.Text != rule.Text})
		if text == "" {
			continue
		}
		rules = append(rules, text)
		if !strings.HasSuffix(text, "-j "+Return) {
			needed = len(rules)
		}
	}
	c.copies[v] = ""
	if needed > 0 {
		c.copies[v] = c.Entry() + strconv.Itoa(len(c.chains))
		c.chains[c.copies[v]] = rules[:needed]
	}
	return c.copies[v]
}

// copyRule returns the text of a rule's copy, or "" if it needs none.
func (c *copier) copyRule(rule Rule, target visit) string {
	conditions := rule.Text[:max(0, len(rule.Text)-len("-j "+rule.Target))] // for a target without options
	switch {
	case c.table.Has(rule.Target):
		if name := c.copyChain(target); name != "" {
			return strings.TrimSuffix(rule.Text, rule.Target) + name
		}
		if rule.IsGoto {
			return conditions + "-j " + Return
		}
		return ""
	case rule.Target == Return:
		return rule.Text
	case !target.isFirst:
		return ""
	case rule.Target == Accept:
		return conditions + "-g " + c.Base
	}
	c.drops = c.drops || rule.Target == Drop || rule.Target == Reject
	return rule.Text
}

// withoutNetwork removes the conditions that hold for every network of Compose. It returns false if a rule excludes
// these networks.
func (t Translation) withoutNetwork(rule Rule) (Rule, bool) {
	covering := slices.DeleteFunc(slices.Clone(rule.Matches), func(m Match) bool { return !t.coversCompose(m) })
	for _, m := range covering {
		if m.Negated {
			return rule, false
		}
		condition := m.Option + " " + m.Value + " "
		if withModule := "-m iprange " + condition; strings.Contains(rule.Text, withModule) {
			condition = withModule // it is the module's only option
		}
		rule.Text = strings.TrimSpace(strings.Replace(rule.Text+" ", condition, "", 1))
	}
	return rule, true
}

func (t Translation) coversCompose(m Match) bool {
	switch m.Option {
	case "-o":
		start, isWildcard := strings.CutSuffix(m.Value, "+")
		return isWildcard && strings.HasPrefix(bridgePrefix, start)
	case "-d":
		prefix, err := netip.ParsePrefix(m.Value)
		return err == nil && prefix.Contains(t.Pool.Addr()) && prefix.Bits() <= t.Pool.Bits()
	case "--dst-range":
		return t.Pool.IsValid() && inRange(m.Value, t.Pool.Addr()) && inRange(m.Value, lastAddress(t.Pool))
	}
	return false
}

func lastAddress(prefix netip.Prefix) netip.Addr {
	bytes := prefix.Addr().AsSlice()
	for bit := prefix.Bits(); bit < prefix.Addr().BitLen(); bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(bytes)
	return last
}
