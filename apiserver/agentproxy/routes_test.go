package agentproxy

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func tunnelledNode(name string, number int, status encryption.Status) *corev1.Node {
	node := &corev1.Node{}
	node.Name = name
	node.Annotations = map[string]string{AddressAnnotation: fmt.Sprintf("192.0.2.%d:7444", number)}
	node.Spec.PodCIDR = fmt.Sprintf("10.244.%d.0/24", number)
	node.Status.Conditions = []corev1.NodeCondition{status.Condition()}
	return node
}

func TestRoutesUseTheTunnelsWhereTheServerHasThem(t *testing.T) {
	view := statetest.New(t,
		tunnelledNode("public", 1, encryption.Status{Phase: encryption.Enforced}),
		tunnelledNode("home", 2, encryption.Status{Phase: encryption.Enforced, BehindNAT: true}),
		tunnelledNode("plain", 3, encryption.Status{Phase: encryption.Started}),
	).View()
	for name, tc := range map[string]struct {
		server, node string
		want         []Route
	}{
		"from a node":       {"10.244.2.1", "public", []Route{{Address: "10.244.1.1:7444"}}},
		"before the switch": {"10.244.2.1", "plain", []Route{{Address: "192.0.2.3:7444"}}},
		"from elsewhere":    {"192.0.2.9", "public", []Route{{Address: "192.0.2.1:7444"}}},
		"from elsewhere, to a node behind NAT": {"192.0.2.9", "home", []Route{
			{Address: "10.244.2.1:7444", Relay: "public", RelayAddress: "192.0.2.1:7444"},
			{Address: "192.0.2.2:7444"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			local := func() []netip.Addr { return []netip.Addr{netip.MustParseAddr(tc.server)} }
			got, err := Routes(view, tc.node, local)
			if diff := cmp.Diff(tc.want, got); diff != "" || err != nil {
				t.Errorf("error %v, routes (-want +got):\n%s", err, diff)
			}
		})
	}
}
