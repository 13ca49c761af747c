package iptables

import "slices"

// translations are the targets that change a connection's destination.
var translations = []string{"DNAT", "REDIRECT", "NETMAP"}

// MaySkipDocker reports whether a rule of this nat table lets some connections skip Docker's published ports.
func (t Table) MaySkipDocker() bool {
	prerouting := t[Prerouting]
	beforeDocker := prerouting.Rules[:max(prerouting.Index(Docker), 0)]
	return slices.ContainsFunc(beforeDocker, func(r Rule) bool { return r.leavesChain() || t.mayAccept(r) })
}

func (t Table) mayAccept(r Rule) bool {
	return r.Target == Accept || slices.ContainsFunc(t[r.Target].Rules, t.mayAccept)
}

func (r Rule) leavesChain() bool { return r.IsGoto || r.Target == Return }

// Diversion returns the rule of this nat table that keeps a new connection from a published port, as `iptables -S`
// lists it. It returns "" if the connection may get there.
func (t Table) Diversion(p Packet) string {
	docker := t[Prerouting].Index(Docker)
	for i, rule := range t[Prerouting].Rules {
		if rule.Target == Docker || rule.appliesTo(p) != yes {
			continue
		}
		last, text := t.lastRule(Prerouting, rule, p)
		endsTable := rule.leavesChain() || last.Target == Accept
		if slices.Contains(translations, last.Target) || endsTable && i < docker {
			return text
		}
		if endsTable {
			break
		}
	}
	return ""
}

// lastRule follows a rule that applies to a packet into the chains that it calls. It returns the rule there that is
// certain to accept or translate the packet, or else the rule itself.
func (t Table) lastRule(chain string, rule Rule, p Packet) (last Rule, text string) {
	for _, called := range t[rule.Target].Rules {
		applies := called.appliesTo(p)
		if applies == yes {
			last, text = t.lastRule(rule.Target, called, p)
		}
		if last.Target == Accept || slices.Contains(translations, last.Target) {
			return last, text
		}
		if applies != no && called.leavesChain() {
			break
		}
	}
	return rule, "-A " + chain + " " + rule.Text
}
