package apiserver_test

import (
	"reflect"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// listLengths returns the length of every list of objects in a response, by its field's name.
func listLengths(resp nodeproto.NetworkResponse) map[string]int {
	lengths := map[string]int{}
	v := reflect.ValueOf(resp)
	for i := range v.NumField() {
		name := v.Type().Field(i).Name
		if v.Field(i).Kind() == reflect.Slice && name != "Gone" && name != "Missing" {
			lengths[name] = v.Field(i).Len()
		}
	}
	return lengths
}

// Each list in nodeproto.NetworkResponse needs an entry in nodeapi.networkKinds, and nodeproto.Network must merge it.
func TestServerAndAgentKnowTheSameKindsOfTheNetwork(t *testing.T) {
	policy := &networkingv1.NetworkPolicy{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "deny"}}
	ing := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "web"}}
	ing.Spec.Rules = []networkingv1.IngressRule{{Host: "web.example.com"}}
	node := nodeWithAddress("n1", "10.244.0.0/24", "192.0.2.1")
	certificate := &object.Certificate{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "tls"}}
	certificate.Status.ChallengeResponses = map[string]string{"token": "answer"}
	runNetworkTest(t, func(n networkTest) {
		agent := nodeproto.NewNetwork()
		first := n.mustPoll("", 0)
		agent.Merge(&first)
		kept := listLengths(agent.Response("s1", first.Version))
		for list, length := range listLengths(first) {
			if length != 1 || kept[list] != 1 {
				n.Errorf("the server sent %d %s and the agent keeps %d, want 1 and 1", length, list, kept[list])
			}
		}
		statetest.Update(n, n.store, func(tx *state.Txn) {
			deleteAll[*corev1.Node](tx)
			deleteAll[*corev1.Service](tx)
			deleteAll[*discoveryv1.EndpointSlice](tx)
			deleteAll[*networkingv1.NetworkPolicy](tx)
			deleteAll[*networkingv1.Ingress](tx)
			deleteAll[*object.Certificate](tx)
		})
		synctest.Wait()
		second := n.mustPoll("s1", first.Version)
		if changed := agent.Merge(&second); !changed.Any() {
			n.Error("objects are gone and the agent sees no change")
		}
		for list, length := range listLengths(agent.Response("s1", second.Version)) {
			if length != 0 {
				n.Errorf("the agent still has %d %s, want none", length, list)
			}
		}
	}, activeCluster("s1"), node, serviceWithSelector("web"), sliceOf("web", "web-1", "10.244.0.2"),
		policy, ing, certificate)
}

func deleteAll[T object.Object](tx *state.Txn) {
	for o := range state.List[T](tx, "") {
		tx.Delete(o)
	}
}

// Nodes decide among themselves which of them announces a LoadBalancer's address. They must learn what was assigned to
// the LoadBalancer, and which nodes are eligible.
func TestNetworkIncludesLoadBalancersAndEligibleNodes(t *testing.T) {
	node := nodeWithAddress("n1", "10.244.0.0/24", "192.0.2.1")
	node.Status.Addresses = append(node.Status.Addresses,
		corev1.NodeAddress{Type: traffic.NodeNetwork, Address: "192.0.2.0/24"},
		corev1.NodeAddress{Type: traffic.NodeNetwork, Address: "198.51.100.0/24"})
	svc := serviceWithSelector("web")
	svc.Spec.Type = corev1.ServiceTypeLoadBalancer
	runNetworkTest(t, func(n networkTest) {
		first := n.mustPoll("", 0)
		if got := first.Peers[0].Networks; got != "192.0.2.0/24 198.51.100.0/24" {
			n.Errorf("the node may announce addresses in %q", got)
		}
		statetest.Update(n, n.store, func(tx *state.Txn) {
			now, _ := state.Get[*corev1.Service](tx, state.Key{Namespace: "a", Name: "web"})
			now = now.DeepCopy()
			traffic.SetBalancer(now, traffic.Balancer{Address: "192.0.2.100"})
			tx.Update(now)
			cordoned, _ := state.Get[*corev1.Node](tx, state.Key{Name: "n1"})
			cordoned = cordoned.DeepCopy()
			cordoned.Spec.Unschedulable = true
			tx.Update(cordoned)
		})
		synctest.Wait()
		second := n.mustPoll("s1", first.Version)
		if len(second.Services) != 1 || traffic.BalancerOf(&second.Services[0]).Address != "192.0.2.100" {
			n.Errorf("the nodes hear of %+v", second.Services)
		}
		if len(second.Peers) != 1 || second.Peers[0].Networks != "" {
			n.Errorf("a cordoned node may announce addresses: %+v", second.Peers)
		}
	}, activeCluster("s1"), node, svc, sliceOf("web", "web-1", "10.244.0.2"))
}
