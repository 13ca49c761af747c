package policy

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// Names in the table. The names of a policy's chains and sets consist of a direction and a digest.
const (
	egress      = "egress"  // map: Pod of this node → chain for its egress; also the base chain that uses the map
	ingress     = "ingress" // the same for ingress
	input       = "input"   // base chain: packets from Pods to the node itself
	setPods     = "pods"    // set: ranges of all nodes' Pods
	setHairpins = "itself"  // set: address . address of each restricted Pod
	setDNS      = "names"   // set: the nodes' DNS addresses; every Pod may use their port 53, by TCP and UDP
)

// direction holds what differs between ingress and egress.
type direction struct {
	name        string
	peerAddress string // the other side's address in a packet
	rules       func(*nodeproto.Policy) *[]nodeproto.PolicyRule
	isIPv6      bool
}

var directions = []direction{
	{egress, "ip daddr", func(p *nodeproto.Policy) *[]nodeproto.PolicyRule { return p.Egress }, false},
	{ingress, "ip saddr", func(p *nodeproto.Policy) *[]nodeproto.PolicyRule { return p.Ingress }, false},
}

// renderedPolicy is what one policy adds to the table.
type renderedPolicy struct {
	policy           *nodeproto.Policy // the source policy; immutable, so an equal pointer means no change
	podCIDR          netip.Prefix
	pods             []string // addresses of this node's Pods that the policy selects
	chains           map[string]chain
	sets             map[string]*set
	chainByDirection map[string]string // the policy's chain for each direction that it restricts
}

// render returns what the table must hold. It caches rendered policies and re-renders only those that changed.
func (e *Enforcer) render(n *nodeproto.Network) *ruleset {
	if podCIDR, err := netip.ParsePrefix(n.Peers[e.config.Node].PodCIDR); err == nil {
		e.podCIDR = podCIDR.Masked()
	}
	if e.ipv6 == nil {
		return e.addPolicies(newIPv6Ruleset(), n, e.renderIPv6Policy)
	}
	want := e.addPolicies(newRuleset(), n, renderPolicy)
	if len(want.chains) == 0 {
		return want
	}
	for _, d := range directions {
		for pod := range want.sets[d.name].elements {
			want.sets[setHairpins].elements[pod+" . "+pod] = ""
		}
	}
	want.sets[setPods].elements = podRanges(n.Peers)
	want.sets[setDNS].elements = gatewayAddresses(n.Peers)
	return want
}

// addPolicies adds the policies of this node's Pods to want. If there are none, it returns the empty ruleset.
func (e *Enforcer) addPolicies(
	want *ruleset, n *nodeproto.Network, render func(*nodeproto.Policy, netip.Prefix) renderedPolicy,
) *ruleset {
	maps.DeleteFunc(e.rendered, func(key types.NamespacedName, _ renderedPolicy) bool { return n.Policies[key] == nil })
	policyChains := map[string]map[string][]string{egress: {}, ingress: {}} // direction → Pod → chains of its policies
	for _, key := range slices.SortedFunc(maps.Keys(n.Policies), compareNames) {
		p := e.rendered[key]
		if p.policy != n.Policies[key] || p.podCIDR != e.podCIDR {
			p = render(n.Policies[key], e.podCIDR)
			e.rendered[key] = p
		}
		if len(p.pods) == 0 {
			continue
		}
		maps.Copy(want.chains, p.chains)
		maps.Copy(want.sets, p.sets)
		for direction, policyChain := range p.chainByDirection {
			for _, pod := range p.pods {
				policyChains[direction][pod] = append(policyChains[direction][pod], policyChain)
			}
		}
	}
	for direction, byPod := range policyChains {
		want.addPodChains(direction, byPod)
	}
	if len(policyChains[egress]) == 0 && len(policyChains[ingress]) == 0 {
		return &ruleset{}
	}
	return want
}

func compareNames(a, b types.NamespacedName) int { return strings.Compare(a.String(), b.String()) }

// addPodChains gives each Pod a chain that calls the chains of all its policies and then drops the packet. Pods with
// the same policies share a chain.
func (r *ruleset) addPodChains(direction string, byPod map[string][]string) {
	for pod, policyChains := range byPod {
		name := direction + "-of-" + digest(strings.Join(policyChains, " "))
		if _, known := r.chains[name]; !known {
			var rules []string
			for _, policyChain := range policyChains {
				rules = append(rules, "jump "+policyChain)
			}
			r.chains[name] = chain{rules: append(rules, "drop")}
		}
		r.sets[direction].elements[pod] = "jump " + name
	}
}

// renderPolicy renders a policy for its Pods in podCIDR.
func renderPolicy(p *nodeproto.Policy, podCIDR netip.Prefix) renderedPolicy {
	out := renderedPolicy{policy: p, podCIDR: podCIDR, pods: podsIn(p, podCIDR)}
	if len(out.pods) == 0 {
		return out
	}
	for _, d := range directions {
		if rules := d.rules(p); rules != nil {
			out.addChain(d, *rules)
		}
	}
	return out
}

// podsIn returns a policy's Pods in podCIDR. If podCIDR is unknown, it returns all, since extra rules do no harm.
func podsIn(p *nodeproto.Policy, podCIDR netip.Prefix) (pods []string) {
	for _, text := range p.Pods {
		address, err := netip.ParseAddr(text)
		if err == nil && address.Is4() && (!podCIDR.IsValid() || podCIDR.Contains(address)) {
			pods = append(pods, text)
		}
	}
	return pods
}

// addChain adds the policy's chain for one direction.
func (p *renderedPolicy) addChain(d direction, rules []nodeproto.PolicyRule) {
	if p.chains == nil {
		p.chains = map[string]chain{}
		p.sets = map[string]*set{}
		p.chainByDirection = map[string]string{}
	}
	name := p.policy.Namespace + "/" + p.policy.Name
	policyChain := d.name + "-" + digest(name)
	p.chainByDirection[d.name] = policyChain
	p.chains[policyChain] = chain{comment: name, rules: p.renderRules(d, policyChain, rules)}
}

// digest returns a short hash of s, long enough that no two names in a cluster share one.
func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:10])
}

// gatewayAddresses returns the gateway address of each node's Pod CIDR.
func gatewayAddresses(peers map[string]nodeproto.Peer) map[string]string {
	out := map[string]string{}
	for _, peer := range peers {
		if p, err := netip.ParsePrefix(peer.PodCIDR); err == nil && p.Addr().Is4() {
			out[p.Masked().Addr().Next().String()] = ""
		}
	}
	return out
}

// podRanges returns the Peers' ranges without the network address and the gateway address. It merges overlapping
// ranges, because the kernel would reject them. Ranges overlap briefly while a node is replaced.
func podRanges(peers map[string]nodeproto.Peer) map[string]string {
	var ranges []interval
	for _, peer := range peers {
		p, err := netip.ParsePrefix(peer.PodCIDR)
		if err != nil || !p.Addr().Is4() || p.Bits() > 30 {
			continue
		}
		first, last := prefixInterval(p)
		ranges = append(ranges, interval{first + 2, last})
	}
	out := map[string]string{}
	for _, s := range mergeIntervals(ranges) {
		out[formatIPv4(s.first)+"-"+formatIPv4(s.last)] = ""
	}
	return out
}
