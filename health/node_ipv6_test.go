package health

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestIPv6NodeWhosePodsLackIPv6IsNamed(t *testing.T) {
	s := newShop(t)
	change(s, "n1", func(n *corev1.Node) {
		n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "2001:db8::1"}}
	})
	s.expect(Degraded, "node n1 uses IPv6, but its Pods reach no IPv6 address outside the cluster: "+
		"set spec.network.ipv6: true in mainstay.yaml")
	change(s, tables.Cluster(s.store.View()).Name, func(c *object.Cluster) {
		c.Spec.Network = &object.NetworkSpec{IPv6: true}
	})
	s.expect(Healthy)
}
