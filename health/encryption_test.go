package health

import (
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// reportTunnels makes a node report tunnels that work, and then applies the edits to that report.
func (s *shop) reportTunnels(name string, edits ...func(*encryption.Status)) {
	status := &encryption.Status{Phase: encryption.Enforced, PublicKey: name, Port: encryption.DefaultPort}
	status.Addresses = []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	for _, edit := range edits {
		edit(status)
	}
	change(s, name, func(node *corev1.Node) {
		node.Spec.PodCIDR = "10.244.0.0/24"
		node.Status.Conditions = append(node.Status.Conditions[:1:1], status.Condition())
	})
}

func lacks(nodes ...string) func(*encryption.Status) {
	return func(s *encryption.Status) { s.NoHandshake = nodes }
}

func behindNAT(s *encryption.Status) { s.BehindNAT = true }

func (s *shop) encrypt() {
	change(s, tables.Cluster(s.store.View()).Name, func(c *object.Cluster) {
		c.Spec.Network = &object.NetworkSpec{Encryption: object.EncryptionWireGuard}
	})
}

func TestP15EncryptionIsNotHealthyBeforeItIsOn(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.encrypt()
		s.reportTunnels("n1", func(s *encryption.Status) { s.Phase = encryption.Started })
		change(s, "n2", func(node *corev1.Node) { node.Spec.PodCIDR = "10.244.1.0/24" })
		s.expect(Degraded, "traffic between nodes is not encrypted yet: "+
			"node n2 cannot run WireGuard: "+encryption.Remedy)
		s.reportTunnels("n2", func(s *encryption.Status) { s.Phase = encryption.Starting })
		s.expect(Progressing, "WireGuard is starting on n2")
		s.reportTunnels("n2")
		s.expect(Healthy)
	})
}

func TestP15HealthNamesThePairWithoutAHandshake(t *testing.T) {
	const (
		cutOff = "some nodes cannot reach each other's Pods: "
		pair   = "no WireGuard handshake between nodes n1 and n2: "
	)
	inShopTest(t, func(t *testing.T, s *shop) {
		s.encrypt()
		s.reportTunnels("n1", lacks("n2"))
		s.reportTunnels("n2", behindNAT)
		s.expect(Degraded, cutOff+pair+"open UDP port 7445 on n1")
		s.create(readyNode("n3"))
		s.reportTunnels("n3")
		s.expect(Degraded, "traffic takes a detour through another node: "+pair+"open UDP port 7445 on n1")
		s.reportTunnels("n1", lacks("n2"), behindNAT)
		s.expect(Healthy)
		change(s, "n3", func(node *corev1.Node) { node.Spec.PodCIDR = "" })
		s.expect(Degraded, cutOff+pair+"both are behind NAT, so forward UDP port 7445 to n1 or UDP port 7445 to n2")
	})
}
