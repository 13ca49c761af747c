package policy

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
)

// Names in the table. The names of a policy's chains and sets consist of a direction and a digest.
const (
	egress  = "egress"  // map: Pod of this node → chain for its egress; also the base chain that uses the map
	ingress = "ingress" // the same for ingress
	input   = "input"   // base chain: packets from Pods to the node itself
	pods    = "pods"    // set: ranges of all nodes' Pods
	itself  = "itself"  // set: address . address of each restricted Pod
	names   = "names"   // set: where nodes answer DNS; every Pod may ask there at port 53, by TCP and UDP
)

// direction holds what differs between ingress and egress.
type direction struct {
	name  string
	other string // the other side's address in a packet
	rules func(*link.Policy) *[]link.PolicyRule
}

var directions = []direction{
	{egress, "ip daddr", func(p *link.Policy) *[]link.PolicyRule { return p.Egress }},
	{ingress, "ip saddr", func(p *link.Policy) *[]link.PolicyRule { return p.Ingress }},
}

// part is what one policy adds to the table.
type part struct {
	policy *link.Policy // its source; policies are never modified, so an equal pointer means that nothing changed
	own    netip.Prefix
	pods   []string // addresses of this node's Pods that the policy selects
	chains map[string]chain
	sets   map[string]*set
	judges map[string]string // the policy's chain for each direction that it restricts
}

// render returns what the table must hold. It keeps the parts of policies and renders only changed ones again.
func (e *Enforcer) render(n *link.Network) *ruleset {
	if own, err := netip.ParsePrefix(n.Peers[e.config.Node].PodCIDR); err == nil {
		e.own = own.Masked()
	}
	maps.DeleteFunc(e.parts, func(key types.NamespacedName, _ part) bool { return n.Policies[key] == nil })
	want := newRuleset()
	judges := map[string]map[string][]string{egress: {}, ingress: {}} // direction → Pod → chains of its policies
	for _, key := range slices.SortedFunc(maps.Keys(n.Policies), byName) {
		p := e.parts[key]
		if p.policy != n.Policies[key] || p.own != e.own {
			p = renderPolicy(n.Policies[key], e.own)
			e.parts[key] = p
		}
		if len(p.pods) == 0 {
			continue
		}
		maps.Copy(want.chains, p.chains)
		maps.Copy(want.sets, p.sets)
		for direction, judge := range p.judges {
			for _, pod := range p.pods {
				judges[direction][pod] = append(judges[direction][pod], judge)
			}
		}
	}
	for direction, byPod := range judges {
		want.addPodChains(direction, byPod)
	}
	if len(want.sets[itself].elements) == 0 {
		return &ruleset{}
	}
	want.sets[pods].elements = podRanges(n.Peers)
	want.sets[names].elements = gateways(n.Peers)
	return want
}

func byName(a, b types.NamespacedName) int { return strings.Compare(a.String(), b.String()) }

// addPodChains gives each Pod a chain that calls the chains of all its policies and then drops the packet. Pods with
// the same policies share one.
func (r *ruleset) addPodChains(direction string, byPod map[string][]string) {
	for pod, judges := range byPod {
		name := direction + "-of-" + digest(strings.Join(judges, " "))
		if _, known := r.chains[name]; !known {
			var rules []string
			for _, judge := range judges {
				rules = append(rules, "jump "+judge)
			}
			r.chains[name] = chain{rules: append(rules, "drop")}
		}
		r.sets[direction].elements[pod] = "jump " + name
		r.sets[itself].elements[pod+" . "+pod] = ""
	}
}

// renderPolicy renders a policy for its Pods in the range own. If that is unknown, it does so for all its Pods: too
// many rules do no harm.
func renderPolicy(p *link.Policy, own netip.Prefix) part {
	out := part{
		policy: p,
		own:    own,
		chains: map[string]chain{},
		sets:   map[string]*set{},
		judges: map[string]string{},
	}
	for _, text := range p.Pods {
		address, err := netip.ParseAddr(text)
		if err == nil && address.Is4() && (!own.IsValid() || own.Contains(address)) {
			out.pods = append(out.pods, text)
		}
	}
	if len(out.pods) == 0 {
		return out
	}
	name := p.Namespace + "/" + p.Name
	for _, d := range directions {
		rules := d.rules(p)
		if rules == nil {
			continue
		}
		judge := d.name + "-" + digest(name)
		out.judges[d.name] = judge
		out.chains[judge] = chain{comment: name, rules: out.renderRules(d, judge, *rules)}
	}
	return out
}

// digest returns a short hash of s, long enough that no two names in a cluster share one.
func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:10])
}

// gateways returns each node's own address in its range of Pods.
func gateways(peers map[string]link.Peer) map[string]string {
	out := map[string]string{}
	for _, peer := range peers {
		if p, err := netip.ParsePrefix(peer.PodCIDR); err == nil && p.Addr().Is4() {
			out[p.Masked().Addr().Next().String()] = ""
		}
	}
	return out
}

// podRanges returns the Peers' ranges without their first two addresses, which are the network's and the node's own. It
// joins overlapping ones, which the kernel would refuse; they occur for moments while a node is replaced.
func podRanges(peers map[string]link.Peer) map[string]string {
	var ranges []span
	for _, peer := range peers {
		p, err := netip.ParsePrefix(peer.PodCIDR)
		if err != nil || !p.Addr().Is4() || p.Bits() > 30 {
			continue
		}
		first, last := spanOf(p)
		ranges = append(ranges, span{first + 2, last})
	}
	out := map[string]string{}
	for _, s := range join(ranges) {
		out[address(s.first)+"-"+address(s.last)] = ""
	}
	return out
}
