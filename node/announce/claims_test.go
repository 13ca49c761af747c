package announce

import (
	"fmt"
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
)

// balanced returns a network with the nodes n1 to n5 and a LoadBalancer at each of these addresses.
func balanced(addresses ...string) *link.Network {
	n := link.NewNetwork()
	for i := range 5 {
		name := fmt.Sprint("n", i+1)
		n.Peers[name] = link.Peer{Name: name, Networks: "10.0.0.0/8 192.0.2.0/24"}
	}
	for _, address := range addresses {
		svc := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: address}}
		svc.Spec.Type = corev1.ServiceTypeLoadBalancer
		object.SetBalancer(svc, object.Balancer{Address: address})
		n.Services[types.NamespacedName{Namespace: "default", Name: address}] = svc
	}
	return n
}

// roles returns the role that each node computes for itself for an address.
func roles(n *link.Network, address string, lost map[string]string) map[string]role {
	found := map[string]role{}
	for node := range n.Peers {
		seen := *n
		seen.Lost = map[string]bool{lost[node]: true}
		found[node] = claimsOf(&seen, node)[netip.MustParseAddr(address)].role
	}
	return found
}

func count(roles map[string]role, wanted role) (nodes []string) {
	for node, r := range roles {
		if r == wanted {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func TestOneNodeComesFirstAndOneStandsInForIt(t *testing.T) {
	spread := map[string]int{}
	for i := range 100 {
		address := fmt.Sprint("192.0.2.", 100+i)
		n := balanced(address)
		firsts := count(roles(n, address, nil), first)
		if len(firsts) != 1 {
			t.Fatalf("%v come first for %s", firsts, address)
		}
		dead := firsts[0]
		spread[dead]++
		lost := map[string]string{}
		for node := range n.Peers {
			if node != dead {
				lost[node] = dead
			}
		}
		after := roles(n, address, lost)
		if next := count(after, standIn); len(next) != 1 || after[dead] != first {
			t.Errorf("%v stand in for %s, which is %d", next, dead, after[dead])
		}
		delete(n.Peers, dead)
		if got := count(roles(n, address, nil), first); len(got) != 1 || got[0] != count(after, standIn)[0] {
			t.Errorf("%v comes first without %s, but %v stood in", got, dead, count(after, standIn))
		}
	}
	for node, addresses := range spread {
		if addresses < 8 || addresses > 35 {
			t.Errorf("%s answers for %d of 100 addresses", node, addresses)
		}
	}
}

func TestOnlyNodesThatCanServeAnAddressAnswer(t *testing.T) {
	const address = "192.0.2.100"
	n := balanced(address)
	n.Peers["n1"] = link.Peer{Name: "n1", Networks: "198.51.100.0/24"}
	n.Peers["n2"] = link.Peer{Name: "n2"}
	if got := roles(n, address, nil); got["n1"] != spare || got["n2"] != spare || len(count(got, unable)) > 0 {
		t.Errorf("roles are %v", got)
	}
	name := types.NamespacedName{Namespace: "default", Name: address}
	n.Services[name].Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	endpoint := func(node string, ready bool) discoveryv1.Endpoint {
		return discoveryv1.Endpoint{
			NodeName:   &node,
			Conditions: discoveryv1.EndpointConditions{Ready: ptr.To(ready)},
		}
	}
	slice := &discoveryv1.EndpointSlice{Endpoints: []discoveryv1.Endpoint{
		endpoint("n1", true),
		endpoint("n3", false),
		endpoint("n4", true),
	}}
	n.Slices[name] = map[string]*discoveryv1.EndpointSlice{"a": slice}
	got := roles(n, address, nil)
	if got["n4"] != first || got["n1"] != spare || len(count(got, unable)) != 3 {
		t.Errorf("with a ready Pod in the network only on n4, roles are %v", got)
	}
	if c := claimsOf(n, "n4")[netip.MustParseAddr(address)]; !c.alone {
		t.Error("n4 does not know that no other node could take over")
	}
}

func TestAnAddressIsGivenUpWhenItsServiceHasNoneAnyMore(t *testing.T) {
	n := balanced("192.0.2.100")
	a := New(Config{Cluster: "c", Node: "n1"})
	if err := a.Apply(t.Context(), n, link.NetworkChange{Whole: true}); err != nil || len(a.claims) != 1 {
		t.Fatalf("claims %v, %v", a.claims, err)
	}
	name := types.NamespacedName{Namespace: "default", Name: "192.0.2.100"}
	inside := n.Services[name].DeepCopy()
	inside.Spec.Type = corev1.ServiceTypeClusterIP
	n.Services[name] = inside
	change := link.NetworkChange{Services: []types.NamespacedName{name}}
	if err := a.Apply(t.Context(), n, change); err != nil || len(a.claims) != 0 {
		t.Errorf("claims %v, %v", a.claims, err)
	}
}

func TestEachSituationHasItsMove(t *testing.T) {
	const held, young, answered, stranger, confirmed = 1, 2, 4, 8, 16
	for name, tc := range map[string]struct {
		role  role
		facts int
		want  move
	}{
		"first, and nobody answers":             {first, 0, take},
		"first, and another node answers":       {first, answered, stay},
		"first, and a server has confirmed it":  {first, answered | confirmed, take},
		"first, and a stranger answers":         {first, answered | stranger | confirmed, stay},
		"stands in, and nobody answers":         {standIn, 0, take},
		"stands in for one that still answers":  {standIn, answered | confirmed, stay},
		"has nothing to do with it":             {spare, 0, stay},
		"holds it":                              {first, held, stay},
		"holds it until the successor answers":  {spare, held, stay},
		"the successor answers":                 {spare, held | answered, release},
		"stood in, and the node is back":        {standIn, held | answered, release},
		"can no longer serve it":                {unable, held, release},
		"took it, and the last owner answers":   {first, held | young | answered, insist},
		"has had it, and another one took it":   {first, held | answered, release},
		"holds it, and a stranger answers, too": {first, held | answered | stranger, insist},
	} {
		got := decide(situation{
			role:      tc.role,
			held:      tc.facts&held != 0,
			young:     tc.facts&young != 0,
			answered:  tc.facts&answered != 0,
			stranger:  tc.facts&stranger != 0,
			confirmed: tc.facts&confirmed != 0,
		})
		if got != tc.want {
			t.Errorf("%s: move %d, want %d", name, got, tc.want)
		}
	}
}
