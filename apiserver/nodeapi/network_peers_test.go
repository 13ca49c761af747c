package nodeapi

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
)

func TestKeyOfANodeThatIsOutOfServiceIsWithdrawn(t *testing.T) {
	status := encryption.Status{Phase: encryption.Enforced, PublicKey: "key"}
	down := &corev1.Node{Spec: corev1.NodeSpec{PodCIDR: "10.244.1.0/24"}}
	down.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2.1"}}
	down.Status.Conditions = []corev1.NodeCondition{
		status.Condition(),
		{Type: corev1.NodeReady, Status: corev1.ConditionUnknown, Reason: object.ReasonNodeStatusUnknown},
	}
	if peer, _ := peerOf(down); !peer.Down || !peer.WireGuard.HasKey() {
		t.Errorf("P5: a node whose agent is down is %+v, want it to keep its key", peer)
	}
	gone := down.DeepCopy()
	gone.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeOutOfService, Effect: corev1.TaintEffectNoExecute}}
	if peer, _ := peerOf(gone); peer.WireGuard.HasKey() || !peerDiffers(down, gone) {
		t.Errorf("a node that is out of service is %+v, want all nodes to drop its key", peer)
	}
}
