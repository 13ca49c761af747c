package ingress

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func node(name, address string, ready corev1.ConditionStatus) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"name": name}}}
	n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready}}
	if ready == corev1.ConditionUnknown {
		n.Status.Conditions[0].Reason = object.ReasonNodeStatusUnknown
	}
	return n
}

func ingressOf(name, class string) *networkingv1.Ingress {
	ing := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
	if class != "" {
		ing.Spec.IngressClassName = &class
	}
	return ing
}

// statusAddresses returns the addresses in the status of an Ingress.
func statusAddresses(r state.Reader, name string) (addresses []string) {
	ing, _ := state.Get[*networkingv1.Ingress](r, state.Key{Namespace: "shop", Name: name})
	for _, at := range ing.Status.LoadBalancer.Ingress {
		addresses = append(addresses, at.IP)
	}
	return addresses
}

func settle(t *testing.T, store *state.Store) {
	t.Helper()
	if err := engine.RunUntilIdle(t.Context(), store, Controllers(), time.Now()); err != nil {
		t.Fatal(err)
	}
}

func currentCluster() *object.Cluster {
	c := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	c.Status.Level = object.Level
	return c
}

func TestIngressStatusListsRouterNodes(t *testing.T) {
	foreign := &networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: "foreign"}}
	foreign.Spec.Controller = "example.com/other"
	store := statetest.New(t,
		currentCluster(),
		node("a", "192.0.2.1", corev1.ConditionTrue),
		node("b", "192.0.2.2", corev1.ConditionTrue),
		node("c", "192.0.2.3", corev1.ConditionUnknown),
		foreign,
		ingressOf("ours", ""),
		ingressOf("nginx", "nginx"),
		ingressOf("theirs", "foreign"),
		ingressOf("nobodys", "internal"),
	)
	check := func(want ...string) {
		t.Helper()
		settle(t, store)
		for name, want := range map[string][]string{"ours": want, "nginx": want, "theirs": nil, "nobodys": nil} {
			if got := statusAddresses(store.View(), name); !slices.Equal(got, want) {
				t.Errorf("%s is reached at %v, want %v", name, got, want)
			}
		}
	}
	check("192.0.2.1", "192.0.2.2")
	statetest.Update(t, store, func(tx *state.Txn) {
		c := tables.Cluster(tx).DeepCopy()
		c.Spec.Router = &object.RouterSpec{NodeSelector: map[string]string{"name": "b"}}
		tx.Update(c)
	})
	check("192.0.2.2")
}

func TestIngressStatusOmitsNodesWithPortConflicts(t *testing.T) {
	using := func(name, address string, used map[string]string) *corev1.Node {
		n := node(name, address, corev1.ConditionTrue)
		n.Status.Conditions = append(n.Status.Conditions, corev1.NodeCondition{
			Type:    traffic.PortsInUse,
			Status:  corev1.ConditionTrue,
			Message: traffic.PortList(used).Encode(),
		})
		return n
	}
	store := statetest.New(t,
		currentCluster(),
		using("router", "192.0.2.1", map[string]string{"80/TCP": "mainstay router", "22/TCP": "sshd"}),
		using("unnamed", "192.0.2.2", map[string]string{"80/TCP": "a program"}),
		using("nginx", "192.0.2.3", map[string]string{"443/TCP": "nginx"}),
		using("pod", "192.0.2.4", map[string]string{"80/TCP": "Pod default/web"}),
		ingressOf("web", ""),
	)
	settle(t, store)
	if got := statusAddresses(store.View(), "web"); !slices.Equal(got, []string{"192.0.2.1", "192.0.2.2"}) {
		t.Errorf("reached at %v, want only the nodes where a router may have the ports", got)
	}
}

func TestIngressClassIsDefaultUnlessOverridden(t *testing.T) {
	store := statetest.New(t, currentCluster())
	isDefault := func() bool {
		t.Helper()
		settle(t, store)
		class, ok := state.Get[*networkingv1.IngressClass](store.View(), state.Key{Name: traffic.DefaultIngressClass})
		if !ok || class.Spec.Controller != traffic.IngressRouter {
			t.Fatalf("the built-in class is %+v", class)
		}
		return traffic.IsDefaultIngressClass(class)
	}
	if !isDefault() {
		t.Error("the only class is not the default one")
	}
	other := &networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: "other"}}
	traffic.SetDefaultIngressClass(other, true)
	statetest.Put(t, store, other)
	if isDefault() {
		t.Error("there are two default classes")
	}
}
