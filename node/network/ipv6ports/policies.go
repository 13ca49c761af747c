package ipv6ports

import (
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/network/podnet"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
)

var (
	anyone = relay.Clients{{Prefix: netip.MustParsePrefix("::/0")}}
	// nodeItself is the only address that proves that a client is on this node. Other hosts can forge its other ones.
	nodeItself = relay.Range{Prefix: netip.MustParsePrefix("::1/128")}
)

// policyIndex holds the NetworkPolicies that restrict the ingress of each Pod, by its address.
type policyIndex map[string][]*nodeproto.Policy

func indexPolicies(policies map[types.NamespacedName]*nodeproto.Policy) policyIndex {
	index := policyIndex{}
	for _, name := range slices.SortedFunc(maps.Keys(policies), compareNames) {
		p := policies[name]
		if p.Ingress == nil {
			continue
		}
		for _, pod := range p.Pods {
			index[pod] = append(index[pod], p)
		}
	}
	return index
}

// target returns an endpoint with the IPv6 clients that its policies admit.
func (index policyIndex) target(endpoint netip.AddrPort, protocol corev1.Protocol) relay.Target {
	policies := index[endpoint.Addr().String()]
	if len(policies) == 0 {
		return relay.Target{Address: endpoint, Clients: anyone}
	}
	clients := relay.Clients{nodeItself}
	for _, p := range policies {
		for _, rule := range *p.Ingress {
			if coversPort(rule, endpoint, protocol) {
				clients = append(clients, clientsOf(rule)...)
			}
		}
	}
	return relay.Target{Address: endpoint, Clients: clients}
}

func coversPort(rule nodeproto.PolicyRule, endpoint netip.AddrPort, protocol corev1.Protocol) bool {
	if len(rule.Ports) == 0 {
		return !rule.NoPort
	}
	number := int32(endpoint.Port())
	return slices.ContainsFunc(rule.Ports, func(p nodeproto.PolicyPort) bool {
		coversNumber := p.First == 0 || p.First <= number && number <= p.Last
		coversPod := len(p.Pods) == 0 || slices.Contains(p.Pods, endpoint.Addr().String())
		return p.Protocol == protocol && coversNumber && coversPod
	})
}

// clientsOf returns the IPv6 clients that a rule admits. Selectors of Pods and IPv4 blocks admit none.
func clientsOf(rule nodeproto.PolicyRule) (clients relay.Clients) {
	if rule.Anyone {
		return anyone
	}
	for _, block := range rule.Blocks {
		if r, ok := parseBlock(block); ok {
			clients = append(clients, r)
		}
	}
	return clients
}

// parseBlock returns the range of an IPv6 block. ok is false for other blocks, and if any part cannot be parsed.
func parseBlock(block nodeproto.PolicyBlock) (r relay.Range, ok bool) {
	r.Prefix, _ = netip.ParsePrefix(block.CIDR) // the zero value is not IPv6
	for _, text := range block.Except {
		except, err := netip.ParsePrefix(text)
		if err != nil {
			return relay.Range{}, false
		}
		r.Except = append(r.Except, except)
	}
	return r, r.Prefix.Addr().Is6()
}

// restrictedPods returns the sorted IPv6 addresses of this node's Pods that have an egress policy. They must not use
// the relay: their policy would see the node's address, and not the Pod behind the port.
func (e *Edge) restrictedPods(n *nodeproto.Network) (addresses []string) {
	local, _ := netip.ParsePrefix(n.Peers[e.config.Node].PodCIDR)
	for _, p := range n.Policies {
		for _, text := range p.Pods {
			if pod, _ := netip.ParseAddr(text); p.Egress != nil && local.Contains(pod) {
				addresses = append(addresses, podnet.IPv6Address(e.config.Cluster, pod).String())
			}
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}
