package routing

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
)

// encryptedResponse returns a full response with the nodes of some numbers.
func encryptedResponse(store string, nodes ...int) *nodeproto.NetworkResponse {
	resp := &nodeproto.NetworkResponse{Store: store, Full: true}
	resp.Settings.Encryption = object.EncryptionWireGuard
	for _, number := range nodes {
		resp.Peers = append(resp.Peers, nodeproto.Peer{
			Name:      fmt.Sprint("n", number),
			PodCIDR:   fmt.Sprintf("10.244.%d.0/24", number),
			Address:   fmt.Sprint("192.0.2.", number),
			WireGuard: &encryption.Status{Phase: encryption.Enforced},
		})
	}
	return resp
}

func TestP5TunnelsOutliveARebuildUntilTheirNodesReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := New(Config{Node: "n1"})
		want := func(when string, names ...string) {
			t.Helper()
			if diff := cmp.Diff(names, slices.Sorted(maps.Keys(f.view.Peers))); diff != "" {
				t.Errorf("peers %s (-want +got):\n%s", when, diff)
			}
		}
		f.merge(encryptedResponse("old", 1, 2, 3, 4, 5))
		f.merge(encryptedResponse("old", 1, 2, 3, 4))
		want("after a removal", "n1", "n2", "n3", "n4")
		f.merge(encryptedResponse("new", 1))
		want("after a rebuild", "n1", "n2", "n3", "n4")
		returned := encryptedResponse("new", 1, 2, 9)
		returned.Peers[2].PodCIDR = "10.244.3.0/24"
		f.merge(returned)
		want("after a range is reused", "n1", "n2", "n4", "n9")
		time.Sleep(missingPeerTTL)
		if !f.expirePeers().Peers {
			t.Error("routers are not told that a peer has expired")
		}
		want("in the end", "n1", "n2", "n9")
	})
}

func TestBlockThatAdmitsANodeAdmitsItsGatewayInTheTunnels(t *testing.T) {
	resp := encryptedResponse("s", 1, 2, 3)
	block := nodeproto.PolicyBlock{CIDR: "192.0.2.0/24", Except: []string{"192.0.2.3/32"}}
	rules := []nodeproto.PolicyRule{{Blocks: []nodeproto.PolicyBlock{block}}, {Addresses: []string{"10.244.1.5"}}}
	resp.Policies = []nodeproto.Policy{{Name: "web", Ingress: &rules}}
	f := New(Config{Node: "n1"})
	admitted := func() string {
		f.merge(resp)
		f.correctPolicies()
		got := *f.view.Policies[types.NamespacedName{Name: "web"}].Ingress
		return fmt.Sprint(got[0].Addresses, got[1].Addresses)
	}
	if got := admitted(); got != "[10.244.1.1 10.244.2.1] [10.244.1.5]" {
		t.Errorf("with encryption, the rules admit %s", got)
	}
	resp.Settings.Encryption = ""
	if got := admitted(); got != "[] [10.244.1.5]" {
		t.Errorf("P17: without encryption, the rules admit %s", got)
	}
}
