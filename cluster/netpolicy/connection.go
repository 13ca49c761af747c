package netpolicy

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

// Policies are the NetworkPolicies of one namespace. They tell whether a TCP connection would be allowed.
type Policies struct {
	resolver
	names  []string
	parsed []policy
}

// Connection leads from a Pod or a node to a TCP port of a Pod.
type Connection struct {
	From *corev1.Pod // nil if the connection comes from Node
	Node netip.Addr
	To   *corev1.Pod
	Port int32 // 0 if any port will do
}

// In returns the policies of a namespace.
func In(r state.Reader, namespace string) *Policies {
	all := &Policies{resolver: resolver{r}}
	for p := range state.List[*networkingv1.NetworkPolicy](r, namespace) {
		all.names = append(all.names, p.Name)
		all.parsed = append(all.parsed, parse(p))
	}
	return all
}

// IsEmpty reports whether the namespace has no policy.
func (all *Policies) IsEmpty() bool { return len(all.names) == 0 }

// DenyIngress returns the policies that isolate c.To, unless one of them allows the connection.
func (all *Policies) DenyIngress(c Connection) []string {
	return all.deny(c, c.To, c.From, func(p policy) *[]rule { return p.ingress })
}

// DenyEgress is like DenyIngress for c.From.
func (all *Policies) DenyEgress(c Connection) []string {
	return all.deny(c, c.From, c.To, func(p policy) *[]rule { return p.egress })
}

func (all *Policies) deny(c Connection, own, peer *corev1.Pod, rulesOf func(policy) *[]rule) (names []string) {
	allows := func(r rule) bool { return r.hasPort(c) && all.admits(r, peer, c.Node) }
	for i, p := range all.parsed {
		rules := rulesOf(p)
		if rules == nil || !hasOwnAddress(own) || !p.selects(own) {
			continue
		}
		if slices.ContainsFunc(*rules, allows) {
			return nil
		}
		names = append(names, all.names[i])
	}
	return names
}

// admits reports whether a Pod is a peer of a rule. If pod is nil, it does so for an address.
func (v resolver) admits(r rule, pod *corev1.Pod, address netip.Addr) bool {
	isPod := pod != nil && hasOwnAddress(pod)
	isSelected := isPod && (r.everyPod || r.hasPeer(pod, v.labelsOfNamespace(pod.Namespace)))
	if r.anyone || isSelected {
		return true
	}
	if pod != nil {
		address, _ = netip.ParseAddr(pod.Status.PodIP) // no range contains the zero value
	}
	contains := func(cidr string) bool {
		prefix, err := netip.ParsePrefix(cidr)
		return err == nil && prefix.Contains(address)
	}
	for _, block := range r.blocks {
		isExcluded := block.NoPods && isPod || slices.ContainsFunc(block.Except, contains)
		if contains(block.CIDR) && !isExcluded {
			return true
		}
	}
	return false
}

func (r rule) hasPort(c Connection) bool {
	if len(r.ports) == 0 || c.Port == 0 {
		return true
	}
	for _, port := range r.ports {
		for _, p := range resolvePort(port, []*corev1.Pod{c.To}) {
			isInRange := p.First == 0 || p.First <= c.Port && c.Port <= p.Last
			if p.Protocol == corev1.ProtocolTCP && isInRange {
				return true
			}
		}
	}
	return false
}
