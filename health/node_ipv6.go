package health

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state/tables"
)

const reasonPodsLackIPv6 = "PodsLackIPv6"

func ipv6Of(node Ref) Ref {
	node.Part = "IPv6 on node " + node.Name
	return node
}

// judgeIPv6 reports a node that has only IPv6 while its Pods have only IPv4.
func judgeIPv6(in *inputs, subject Ref, node *corev1.Node) verdict {
	isIPv6 := func(a corev1.NodeAddress) bool {
		return a.Type == corev1.NodeInternalIP && strings.Contains(a.Address, ":")
	}
	if !slices.ContainsFunc(node.Status.Addresses, isIPv6) {
		return verdict{}
	}
	in.watch(Ref{Kind: kindCluster})
	if tables.Cluster(in.view).Network().IPv6 {
		return verdict{}
	}
	text := "node " + node.Name + " uses IPv6, but its Pods reach no IPv6 address outside the cluster: " +
		"set spec.network.ipv6: true in mainstay.yaml"
	return newAdvisory(subject, reasonPodsLackIPv6, text, "mainstay get nodes -o wide")
}
