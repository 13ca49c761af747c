package podnet

import (
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/node/network/iptables"
)

func (f forwardChains) translation() iptables.Translation {
	return iptables.Translation{Base: f.names.forwardChain, Pool: f.pool}
}

// translatedChains returns the chains that apply the owner's rules for Compose's networks to new connections to our
// published ports. Most hosts need none.
func (f forwardChains) translatedChains(table iptables.Table) map[string][]string {
	chains, first := f.translation().Chains(table)
	if first == "" {
		return map[string][]string{}
	}
	podLinks := f.names.vethPrefix + "+"
	chains[f.translation().Entry()] = []string{
		"-i " + podLinks + " -j RETURN",
		"-m conntrack ! --ctstate NEW -j RETURN",
		"-m conntrack ! --ctstate DNAT -j RETURN",
		"-o " + podLinks + " -g " + first,
		hasMark(serviceMark) + " -g " + first, // to a Pod of another node
	}
	return chains
}

// placeTranslatedJump returns the commands that make FORWARD call the translated chains right after DOCKER-USER, or
// not at all if there are none. They must run after those of placeJump.
func (f forwardChains) placeTranslatedJump(table iptables.Table, chains map[string][]string) []string {
	entry := f.translation().Entry()
	forward := table[iptables.Forward]
	deletions := deleteRules(table, iptables.Forward, func(r iptables.Rule) bool { return r.Target == entry })
	if chains[entry] == nil {
		return deletions
	}
	next := forward.Index(iptables.DockerUser) + 1
	for _, r := range forward.Rules[next:] {
		if r.Target == entry {
			return nil
		}
		if !iptables.IsTranslated(r.Target) { // clusters do not compete for the place
			break
		}
	}
	before := slices.DeleteFunc(slices.Clone(forward.Rules[:next]), f.names.ownsJump)
	return append(deletions, fmt.Sprintf("-I %s %d -j %s", iptables.Forward, len(before)+1, entry))
}
