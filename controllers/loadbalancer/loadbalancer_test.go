package loadbalancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func balancer(name string, ports ...int32) *corev1.Service {
	svc := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}}
	svc.Spec.Type = corev1.ServiceTypeLoadBalancer
	for _, port := range ports {
		svc.Spec.Ports = append(svc.Spec.Ports, corev1.ServicePort{
			Name:     fmt.Sprint("p", port),
			Protocol: corev1.ProtocolTCP,
			Port:     port,
		})
	}
	return svc
}

// node returns a node that has joined. used is the message of its PortsInUse condition, if any.
func node(name, address, used string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	n.Spec.PodCIDR = "10.244.0.0/24"
	n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	if used != "" {
		n.Status.Conditions = append(n.Status.Conditions, corev1.NodeCondition{
			Type:    traffic.PortsInUse,
			Status:  corev1.ConditionTrue,
			Message: used,
		})
	}
	return n
}

// inNetwork lets a node announce the addresses of a network.
func inNetwork(n *corev1.Node, network string) *corev1.Node {
	at := corev1.NodeAddress{Type: traffic.NodeNetwork, Address: network}
	n.Status.Addresses = append(n.Status.Addresses, at)
	return n
}

func unreachable(n *corev1.Node) *corev1.Node {
	n.Status.Conditions[0].Status = corev1.ConditionUnknown
	n.Status.Conditions[0].Reason = object.ReasonNodeStatusUnknown
	return n
}

func clusterWith(addresses ...string) *object.Cluster {
	c := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}, Status: object.ClusterStatus{Level: object.Level}}
	c.Spec.LoadBalancer = &object.LoadBalancerSpec{Addresses: addresses}
	return c
}

func settleAll(t *testing.T, store *state.Store) {
	t.Helper()
	if err := engine.RunUntilIdle(t.Context(), store, []engine.Controller{Controller()}, time.Now()); err != nil {
		t.Fatal(err)
	}
}

func get(t *testing.T, store *state.Store, name string) *corev1.Service {
	t.Helper()
	svc, ok := state.Get[*corev1.Service](store.View(), state.Key{Namespace: "default", Name: name})
	if !ok {
		t.Fatalf("there is no Service %s", name)
	}
	return svc
}

// statusSummary returns the addresses in a Service's status, each with its unavailable ports, and the reported
// problems.
func statusSummary(svc *corev1.Service) (addresses []string, lacks string) {
	for _, ingress := range svc.Status.LoadBalancer.Ingress {
		text := ingress.IP
		for _, port := range ingress.Ports {
			if port.Error != nil {
				text += fmt.Sprintf(" without %d", port.Port)
			}
		}
		addresses = append(addresses, text)
	}
	if c := apimeta.FindStatusCondition(svc.Status.Conditions, corev1.LoadBalancerPortsError); c != nil {
		lacks = c.Message
	}
	return addresses, lacks
}

func TestLoadBalancerStatusListsServingNodes(t *testing.T) {
	excluded := node("n3", "192.0.2.3", "")
	excluded.Labels = map[string]string{corev1.LabelNodeExcludeBalancers: ""}
	local := balancer("web", 80)
	local.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	slice := &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "default",
			Name:      "web-1",
			Labels:    map[string]string{discoveryv1.LabelServiceName: "web"},
		},
		AddressType: discoveryv1.AddressTypeIPv4,
		Endpoints:   []discoveryv1.Endpoint{{NodeName: new("n2")}, {NodeName: new("n1")}},
	}
	slice.Endpoints[1].Conditions.Ready = new(false)
	web := balancer("web", 80)
	ssh := balancer("web", 22)
	both := balancer("web", 22, 80)
	one := node("n1", "192.0.2.1", "")
	two := node("n2", "192.0.2.2", "")
	busy := node("n2", "192.0.2.2", "22/TCP (sshd)")
	lost := unreachable(node("n2", "192.0.2.2", ""))
	const used = "port 22/TCP is used by sshd on n2"
	type objects = []object.Object
	type addresses = []string
	for name, tc := range map[string]struct {
		objects objects
		want    addresses
		lacks   string
	}{
		"all nodes":              {objects{web, one, two, excluded}, addresses{"192.0.2.1", "192.0.2.2"}, ""},
		"not an unreachable one": {objects{web, one, lost}, addresses{"192.0.2.1"}, ""},
		"all are unreachable":    {objects{web, lost}, addresses{"192.0.2.2"}, ""},
		"those with a Pod":       {objects{local, slice, one, two}, addresses{"192.0.2.2"}, ""},
		"one port is in use":     {objects{both, one, busy}, addresses{"192.0.2.1", "192.0.2.2 without 22"}, used},
		"the only port is":       {objects{ssh, one, busy}, addresses{"192.0.2.1"}, used},
	} {
		t.Run(name, func(t *testing.T) {
			store := statetest.New(t, tc.objects...)
			settleAll(t, store)
			got, lacks := statusSummary(get(t, store, "web"))
			if !slices.Equal(got, tc.want) || lacks != tc.lacks {
				t.Errorf("%q (%s), want %q (%s)", got, lacks, tc.want, tc.lacks)
			}
			before := store.View().Version
			settleAll(t, store)
			if store.View().Version != before {
				t.Error("nothing has changed, and something was written")
			}
		})
	}
}

func TestLoadBalancerKeepsItsPorts(t *testing.T) {
	store := statetest.New(t, node("n1", "192.0.2.1", ""), balancer("shop", 80, 443))
	settleAll(t, store)
	statetest.Put(t, store, balancer("blog", 80, 8080)) // comes first by name
	settleAll(t, store)
	kept := traffic.BalancerOf(get(t, store, "shop")).Ports
	if diff := cmp.Diff([]string{"80/TCP", "443/TCP"}, kept); diff != "" {
		t.Errorf("the older Service's ports: %s", diff)
	}
	got, lacks := statusSummary(get(t, store, "blog"))
	if len(got) != 1 || got[0] != "192.0.2.1 without 80" || !strings.Contains(lacks, "default/shop") {
		t.Errorf("the newer Service is at %q and lacks %q", got, lacks)
	}
	if n := state.Len[*corev1.Event](store.View()); n != 1 {
		t.Errorf("%d Events, want 1", n)
	}
	statetest.Update(t, store, func(tx *state.Txn) { tx.Delete(get(t, store, "shop")) })
	settleAll(t, store)
	if got, lacks := statusSummary(get(t, store, "blog")); got[0] != "192.0.2.1" || lacks != "" {
		t.Errorf("when the port is free, the newer Service is at %q and lacks %q", got, lacks)
	}
}

func TestLoadBalancerKeepsItsAddress(t *testing.T) {
	declared := balancer("declared", 80)
	declared.Spec.LoadBalancerIP = "192.0.2.203"
	all := []object.Object{
		clusterWith("192.0.2.200-192.0.2.207", "192.0.2.254-192.0.3.1"),
		inNetwork(node("n1", "192.0.2.201", ""), "192.0.2.0/23"),
		declared,
	}
	for i := range 6 {
		all = append(all, balancer(fmt.Sprint("s", i), 80))
	}
	addresses := func(store *state.Store) map[string]string {
		found := map[string]string{}
		for svc := range state.List[*corev1.Service](store.View(), "") {
			got, _ := statusSummary(svc)
			if len(got) != 1 || found[got[0]] != "" {
				t.Fatalf("%s is at %q, where %s is", svc.Name, got, found[got[0]])
			}
			found[got[0]] = svc.Name
		}
		return found
	}
	store := statetest.New(t, all...)
	settleAll(t, store)
	first := addresses(store)
	if first["192.0.2.203"] != "declared" || first["192.0.2.201"] != "" || first["192.0.2.255"] != "" {
		t.Errorf("addresses are %v", first)
	}
	rebuilt := statetest.New(t, all...)
	settleAll(t, rebuilt)
	if diff := cmp.Diff(first, addresses(rebuilt)); diff != "" {
		t.Errorf("after a rebuild: %s", diff)
	}
	statetest.Put(t, store, balancer("a", 80)) // comes first by name
	settleAll(t, store)
	for address, name := range first {
		if now := addresses(store)[address]; now != name {
			t.Errorf("%s went from %s to %s", address, name, now)
		}
	}
	statetest.Put(t, store, balancer("toomany", 80))
	statetest.Put(t, store, balancer("toomany2", 80))
	settleAll(t, store)
	got, lacks := statusSummary(get(t, store, "toomany2"))
	if len(got) > 0 || !strings.Contains(lacks, "no address is free") {
		t.Errorf("without a free address, a Service is at %q and lacks %q", got, lacks)
	}
}

func TestLoadBalancerReportsUnannouncedAddress(t *testing.T) {
	for name, tc := range map[string]struct{ network, lacks string }{
		"a node can":  {"192.0.2.0/24", ""},
		"none can":    {"198.51.100.0/24", "no node is in the network of 192.0.2.200, so the address is not announced"},
		"no networks": {"", "no node is in the network of 192.0.2.200, so the address is not announced"},
	} {
		n1 := inNetwork(node("n1", "192.0.2.1", ""), tc.network)
		store := statetest.New(t, clusterWith("192.0.2.200"), n1, balancer("web", 80))
		settleAll(t, store)
		if got, lacks := statusSummary(get(t, store, "web")); len(got) != 1 || lacks != tc.lacks {
			t.Errorf("%s: the Service is at %q and lacks %q, want %q", name, got, lacks, tc.lacks)
		}
	}
}

func TestLoadBalancerReleasesAllOnTypeChange(t *testing.T) {
	store := statetest.New(t, node("n1", "192.0.2.1", "80/TCP (nginx)"), balancer("web", 80, 81))
	settleAll(t, store)
	statetest.Update(t, store, func(tx *state.Txn) {
		svc := get(t, store, "web").DeepCopy()
		svc.Spec.Type = corev1.ServiceTypeClusterIP
		tx.Update(svc)
	})
	settleAll(t, store)
	svc := get(t, store, "web")
	if len(svc.Status.LoadBalancer.Ingress)+len(svc.Status.Conditions)+len(svc.Annotations) > 0 {
		t.Errorf("left: %v %v", svc.Annotations, svc.Status)
	}
}

func TestLoadBalancerNumbersAddressesAcrossRanges(t *testing.T) {
	d := &allocator{ranges: []traffic.AddressRange{
		{First: netip.MustParseAddr("192.0.2.254"), Last: netip.MustParseAddr("192.0.3.1")},
		{First: netip.MustParseAddr("10.0.0.7"), Last: netip.MustParseAddr("10.0.0.7")},
	}}
	var got []string
	for i := range uint64(5) {
		got = append(got, d.addressAt(i).String())
	}
	if want := "192.0.2.254 192.0.2.255 192.0.3.0 192.0.3.1 10.0.0.7"; strings.Join(got, " ") != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestLoadBalancerReportsPortsInUse(t *testing.T) {
	store := statetest.New(t, node("n1", "192.0.2.1", ""), balancer("shop", 80))
	settleAll(t, store)
	statetest.Put(t, store, balancer("blog", 80))
	settleAll(t, store)
	c := apimeta.FindStatusCondition(get(t, store, "blog").Status.Conditions, corev1.LoadBalancerPortsError)
	if c == nil || c.Reason != "PortsInUse" {
		t.Errorf("the condition is %+v, want the reason PortsInUse", c)
	}
}
