package iptables

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// States of a connection.
const (
	New         = "NEW"
	Established = "ESTABLISHED"
)

// Packet describes a unicast packet. A zero field is unknown.
type Packet struct {
	In, Out             string // links
	Source, Destination netip.Addr
	Protocol            string // "tcp" or "udp"
	Port                int    // at the destination
	State               string
	// PublishedPort is the port that the client has connected to, or 0 if the destination is not translated.
	PublishedPort int
	IsForHost     bool // the destination is one of the host's addresses
	// AnyClient lets the packet pass every rule that opens its Port by number, whichever clients that is for.
	AnyClient bool
}

// Block is what drops a packet.
type Block struct {
	Chains   []string // from the traced chain to the one that drops
	Rule     string   // the rule or the policy, as `iptables -S` lists it
	Position int      // of the rule in the first of Chains that leads to the drop, from 1; 0 for a policy
	IsPolicy bool
}

// Trace returns what drops a packet that enters a chain. It returns nil if the packet may pass, which includes
// that it depends on an unknown field or condition.
func (t Table) Trace(chain string, p Packet) *Block {
	o := t.walk([]string{chain}, p)
	switch {
	case o.mayPass || o.mayReturn && t[chain].Policy != Drop:
		return nil
	case o.mayReturn:
		return &Block{Chains: []string{chain}, Rule: "-P " + chain + " " + Drop, IsPolicy: true}
	}
	return o.block
}

// HasExplicitVerdict reports whether a packet may reach a verdict that names its port, destination or outgoing link.
func (t Table) HasExplicitVerdict(chain string, p Packet) bool {
	for _, rule := range t[chain].Rules {
		applies := rule.appliesTo(p)
		isVerdict := slices.Contains([]string{Accept, Return, Drop, Reject}, rule.Target)
		switch {
		case applies == no:
		case isVerdict && slices.ContainsFunc(rule.Matches, Match.namesDestination):
			return true
		case t.HasExplicitVerdict(rule.Target, p):
			return true
		case applies == yes && (isVerdict || rule.IsGoto):
			return false
		}
	}
	return false
}

func (m Match) namesPort() bool {
	return strings.HasPrefix(m.Option, "--dport") || m.Option == "--ctorigdstport"
}

func (m Match) namesDestination() bool {
	return !m.Negated && (m.namesPort() || slices.Contains([]string{"-d", "--dst-range", "-o"}, m.Option))
}

// outcome is what may happen to a packet in a chain. If it may neither pass nor return, block is set.
type outcome struct {
	mayPass   bool
	mayReturn bool
	block     *Block
}

// walk follows a packet through the last chain of path. The kernel allows no loops.
func (t Table) walk(path []string, p Packet) (result outcome) {
	for i, rule := range t[path[len(path)-1]].Rules {
		applies := rule.appliesTo(p)
		if applies == no {
			continue
		}
		o := t.follow(path, rule, p)
		if o.mayPass {
			return o
		}
		leaves := rule.leavesChain()
		result.mayReturn = result.mayReturn || leaves && o.mayReturn
		if applies == yes && (leaves || !o.mayReturn) {
			if result.block = o.block; o.block != nil {
				o.block.Position = i + 1 // the outermost chain sets it last
			}
			return result
		}
	}
	return outcome{mayReturn: true}
}

func (t Table) follow(path []string, rule Rule, p Packet) outcome {
	switch rule.Target {
	case Accept, "NFQUEUE":
		return outcome{mayPass: true}
	case Drop, Reject:
		return outcome{block: &Block{Chains: path, Rule: "-A " + path[len(path)-1] + " " + rule.Text}}
	}
	return t.walk(append(slices.Clip(path), rule.Target), p) // a target such as LOG is like an empty chain
}

// answer says whether a rule applies.
type answer int

const (
	no answer = iota
	maybe
	yes
)

func (r Rule) appliesTo(p Packet) answer {
	namesPort := slices.ContainsFunc(r.Matches, Match.namesPort)
	if p.AnyClient && namesPort && r.Target != Drop && r.Target != Reject {
		p.In, p.Source = "", netip.Addr{}
	}
	result := yes
	for _, m := range r.Matches {
		switch holds, isKnown := m.holdsFor(p); {
		case !isKnown:
			result = maybe
		case holds == m.Negated:
			return no
		}
	}
	return result
}

// holdsFor evaluates the condition without its negation.
func (m Match) holdsFor(p Packet) (holds, isKnown bool) {
	switch m.Option {
	case "-i":
		return matchLink(m.Value, p.In)
	case "-o":
		return matchLink(m.Value, p.Out)
	case "-s":
		return matchAddress(m.Value, p.Source)
	case "-d":
		return matchAddress(m.Value, p.Destination)
	case "--dst-range":
		return inRange(m.Value, p.Destination), p.Destination.IsValid()
	case "--dst-type":
		return m.Value == "LOCAL", p.IsForHost
	case "-p":
		return m.Value == p.Protocol, p.Protocol != ""
	case "--ctorigdstport":
		return hasPort(m.Value, cmp.Or(p.PublishedPort, p.Port)), p.Port != 0
	case "--dport", "--dports":
		return hasPort(m.Value, p.Port), p.Port != 0
	case "--state", "--ctstate":
		states := strings.Split(m.Value, ",")
		matchesDNAT := p.PublishedPort != 0 && slices.Contains(states, "DNAT")
		return matchesDNAT || slices.Contains(states, p.State), p.State != ""
	case "--ctdir":
		return m.Value == "ORIGINAL", p.State == New
	case "--tcp-flags":
		return true, p.State == New && m.Value == "FIN,SYN,RST,ACK SYN" // how --syn is listed
	}
	return false, false
}

func matchLink(pattern, link string) (holds, isKnown bool) {
	prefix, isWildcard := strings.CutSuffix(pattern, "+")
	return link == pattern || isWildcard && strings.HasPrefix(link, prefix), link != ""
}

func matchAddress(cidr string, address netip.Addr) (holds, isKnown bool) {
	prefix, err := netip.ParsePrefix(cidr)
	return prefix.Contains(address), err == nil && address.IsValid()
}

// inRange reads a range such as "10.0.0.5-10.0.0.9".
func inRange(text string, address netip.Addr) bool {
	from, to, _ := strings.Cut(text, "-")
	first, _ := netip.ParseAddr(from)
	last, _ := netip.ParseAddr(cmp.Or(to, from))
	return first.Compare(address) <= 0 && address.Compare(last) <= 0
}

// hasPort reads a list such as "80,8000:8010".
func hasPort(list string, port int) bool {
	for item := range strings.SplitSeq(list, ",") {
		from, to, _ := strings.Cut(item, ":")
		first, _ := strconv.Atoi(from)
		last, _ := strconv.Atoi(cmp.Or(to, from))
		if first <= port && port <= last {
			return true
		}
	}
	return false
}
