package convert

import (
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// networkLabelPrefix begins the label of the Pods on a network.
const networkLabelPrefix = "network.compose.mainstay.dev/"

// networkLabel returns the label of the Pods on a network. Networks with different names never share one.
func networkLabel(n network) string {
	if len(validation.IsValidLabelValue(n.name)) == 0 {
		return networkLabelPrefix + n.name
	}
	return networkLabelPrefix + objectName(n.name+"-"+composeview.ShortHash(n.name))
}

// addNetworkPolicy lets the project's Pods on a network accept connections from anybody but Compose services that are
// not on it.
func (b *networkBuilder) addNetworkPolicy(n network) {
	name := "network-" + n.title
	if objectName(name) != name {
		name = objectName(name + "-" + composeview.ShortHash(name)) // a_b and a-b are two networks
	}
	p := newNetworkPolicy(b.meta(name), map[string]string{networkLabel(n): "true"})
	p.Labels[dockeropts.ComposeNetworkLabel] = labelValue(n.title)
	p.Annotations = map[string]string{dockeropts.BlocksExcludePodsAnnotation: "true"}
	nodesAndClients := networkingv1.NetworkPolicyPeer{IPBlock: &networkingv1.IPBlock{CIDR: "0.0.0.0/0"}}
	p.Spec.Ingress = []networkingv1.NetworkPolicyIngressRule{{From: append(peersOn(n), nodesAndClients)}}
	b.add(p, n.key)
}

// addServicePolicy opens the published ports of a service to all Pods, and keeps an internal service from reaching the
// outside. A service without networks accepts nothing and reaches nothing.
func (b *networkBuilder) addServicePolicy(s *service, networks []network, published []networkingv1.NetworkPolicyPort) {
	p := newNetworkPolicy(b.ownedBy(s, objectName("service-"+s.name)), b.selector(s))
	switch {
	case b.project.Preview != nil:
		restrictPreviewEgress(p, isInternal(s, networks))
		b.add(p, s.key)
	case isInternal(s, networks):
		p.Spec.PolicyTypes = append(p.Spec.PolicyTypes, networkingv1.PolicyTypeEgress)
		if len(networks) > 0 {
			p.Spec.Egress = []networkingv1.NetworkPolicyEgressRule{{To: peersOn(networks...)}}
		}
		b.add(p, s.key.Child("networks"))
	case len(published) > 0:
		p.Spec.Ingress = []networkingv1.NetworkPolicyIngressRule{{Ports: published}}
		b.add(p, s.key.Child("ports"))
	}
}

func newNetworkPolicy(meta metav1.ObjectMeta, pods map[string]string) *networkingv1.NetworkPolicy {
	p := &networkingv1.NetworkPolicy{ObjectMeta: meta}
	p.Spec.PodSelector.MatchLabels = pods
	p.Spec.PolicyTypes = []networkingv1.PolicyType{networkingv1.PolicyTypeIngress}
	return p
}

// peersOn returns the Pods on the networks, and the Pods of manifests, in all namespaces.
func peersOn(networks ...network) (peers []networkingv1.NetworkPolicyPeer) {
	add := func(label string, operator metav1.LabelSelectorOperator) {
		requirements := []metav1.LabelSelectorRequirement{{Key: label, Operator: operator}}
		peers = append(peers, networkingv1.NetworkPolicyPeer{
			NamespaceSelector: &metav1.LabelSelector{},
			PodSelector:       &metav1.LabelSelector{MatchExpressions: requirements},
		})
	}
	for _, n := range networks {
		if !n.isIsolated {
			add(networkLabel(n), metav1.LabelSelectorOpExists)
		}
	}
	add(object.ComposeProjectLabel, metav1.LabelSelectorOpDoesNotExist)
	return peers
}
