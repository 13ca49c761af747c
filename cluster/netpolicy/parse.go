package netpolicy

import (
	"iter"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// policy is a NetworkPolicy with its selectors parsed.
type policy struct {
	namespace       string
	pods            labels.Selector
	ingress, egress *[]rule // nil if the policy does not restrict the direction
	excludesNodes   bool    // the ipBlocks of egress match no public address of a node
}

// rule is one item of ingress or egress.
type rule struct {
	anyone   bool
	everyPod bool // all Pods of the cluster are peers
	peers    []peer
	blocks   []nodeproto.PolicyBlock
	ports    []networkingv1.NetworkPolicyPort
}

// peer selects Pods by labels.
type peer struct {
	namespace  string          // the policy's namespace
	namespaces labels.Selector // nil for the policy's namespace only
	pods       labels.Selector
}

func parse(p *networkingv1.NetworkPolicy) policy {
	out := policy{namespace: p.Namespace, pods: parseSelector(&p.Spec.PodSelector)}
	ingress, egress := restrictedDirections(&p.Spec)
	if ingress {
		rules := make([]rule, 0, len(p.Spec.Ingress))
		for _, r := range p.Spec.Ingress {
			rules = append(rules, parseRule(p.Namespace, r.From, r.Ports))
		}
		out.ingress = &rules
	}
	if egress {
		rules := make([]rule, 0, len(p.Spec.Egress))
		for _, r := range p.Spec.Egress {
			rules = append(rules, parseRule(p.Namespace, r.To, r.Ports))
		}
		out.egress = &rules
		out.excludesNodes = object.SettingsOf(p).Untrusted
	}
	if p.Annotations[dockeropts.BlocksExcludePodsAnnotation] == "true" {
		for r := range out.rules() {
			for i := range r.blocks {
				r.blocks[i].NoPods = true
			}
		}
	}
	return out
}

// restrictedDirections reports which directions a policy restricts. If policyTypes is empty, Kubernetes' defaults
// apply.
func restrictedDirections(spec *networkingv1.NetworkPolicySpec) (ingress, egress bool) {
	if len(spec.PolicyTypes) == 0 {
		return true, len(spec.Egress) > 0
	}
	ingress = slices.Contains(spec.PolicyTypes, networkingv1.PolicyTypeIngress)
	egress = slices.Contains(spec.PolicyTypes, networkingv1.PolicyTypeEgress)
	return ingress, egress
}

func parseRule(namespace string, peers []networkingv1.NetworkPolicyPeer, ports []networkingv1.NetworkPolicyPort) rule {
	r := rule{anyone: len(peers) == 0, ports: ports}
	for _, p := range peers {
		if p.IPBlock != nil {
			r.blocks = append(r.blocks, parseIPBlock(p.IPBlock))
			continue
		}
		parsed := parsePeer(namespace, p)
		if parsed.namespaces != nil && parsed.namespaces.Empty() && parsed.pods.Empty() {
			r.everyPod = true
			continue
		}
		r.peers = append(r.peers, parsed)
	}
	return r
}

func parsePeer(namespace string, p networkingv1.NetworkPolicyPeer) peer {
	out := peer{namespace: namespace, pods: labels.Everything()}
	if p.PodSelector != nil {
		out.pods = parseSelector(p.PodSelector)
	}
	if p.NamespaceSelector != nil {
		out.namespaces = parseSelector(p.NamespaceSelector)
	}
	return out
}

// parseIPBlock normalises the CIDRs of an IPBlock by clearing their host bits.
func parseIPBlock(b *networkingv1.IPBlock) nodeproto.PolicyBlock {
	out := nodeproto.PolicyBlock{CIDR: maskCIDR(b.CIDR)}
	for _, except := range b.Except {
		out.Except = append(out.Except, maskCIDR(except))
	}
	return out
}

func maskCIDR(cidr string) string {
	if p, err := netip.ParsePrefix(cidr); err == nil {
		return p.Masked().String()
	}
	return cidr // a legacy notation that validation accepts; nodes ignore ranges that they cannot parse
}

func parseSelector(s *metav1.LabelSelector) labels.Selector {
	parsed, err := metav1.LabelSelectorAsSelector(s)
	if err != nil {
		return labels.Nothing() // cannot happen: validation rejects invalid selectors
	}
	return parsed
}

// selects reports whether the policy applies to the Pod.
func (p policy) selects(pod *corev1.Pod) bool {
	return pod.Namespace == p.namespace && p.pods.Matches(labels.Set(pod.Labels))
}

// hasPeer reports whether one of the rule's selectors matches the Pod. namespace holds the labels of the Pod's
// Namespace.
func (r rule) hasPeer(pod *corev1.Pod, namespace labels.Set) bool {
	return slices.ContainsFunc(r.peers, func(p peer) bool {
		inside := pod.Namespace == p.namespace
		if p.namespaces != nil {
			inside = p.namespaces.Matches(namespace)
		}
		return inside && p.pods.Matches(labels.Set(pod.Labels))
	})
}

func (r rule) hasNamedPorts() bool { return slices.ContainsFunc(r.ports, isNamedPort) }

func isNamedPort(p networkingv1.NetworkPolicyPort) bool {
	return p.Port != nil && p.Port.Type == intstr.String
}

// allowsUnselectedPods reports whether the rule may allow Pods that none of its selectors match.
func (r rule) allowsUnselectedPods() bool { return r.anyone || r.everyPod || len(r.blocks) > 0 }

// rules returns the rules of both directions.
func (p policy) rules() iter.Seq[rule] {
	return func(yield func(rule) bool) {
		for _, direction := range []*[]rule{p.ingress, p.egress} {
			if direction == nil {
				continue
			}
			for _, r := range *direction {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// clusterWideNamedPorts returns the named ports whose numbers depend on Pods that no selector of the policy matches.
func (p policy) clusterWideNamedPorts() (ports []networkingv1.NetworkPolicyPort) {
	if p.egress == nil {
		return nil
	}
	for _, r := range *p.egress {
		if !r.allowsUnselectedPods() {
			continue
		}
		for _, port := range r.ports {
			if isNamedPort(port) {
				ports = append(ports, port)
			}
		}
	}
	return ports
}
