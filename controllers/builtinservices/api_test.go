package builtinservices

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func server(name, endpoint string) *object.Server {
	return &object.Server{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: object.ServerSpec{Endpoint: endpoint}}
}

func clusterWith(services string) *object.Cluster {
	return &object.Cluster{
		ObjectMeta: metav1.ObjectMeta{Name: "c"},
		Spec:       object.ClusterSpec{ServiceCIDR: services},
	}
}

// settle runs both controllers until nothing is left to do.
func settle(t *testing.T, store *state.Store) {
	t.Helper()
	if err := engine.RunUntilIdle(t.Context(), store, Controllers(), time.Now()); err != nil {
		t.Fatal(err)
	}
}

// apiAddresses returns the endpoints of default/kubernetes by the slices that they are in.
func apiAddresses(r state.Reader) map[string][]string {
	found := map[string][]string{}
	for s := range state.List[*discoveryv1.EndpointSlice](r, apiKey.Namespace) {
		for _, e := range s.Endpoints {
			found[s.Name] = append(found[s.Name], e.Addresses...)
		}
	}
	return found
}

func TestAPIServiceRoutesToAllServers(t *testing.T) {
	store := statetest.New(t,
		clusterWith("10.7.0.0/16"),
		server("a", "192.0.2.1:7443"),
		server("b", "192.0.2.2:7443"),
		server("unreachable", ""),
		server("v6", "[2001:db8::1]:7443"),
	)
	settle(t, store)
	svc, ok := state.Get[*corev1.Service](store.View(), apiKey)
	if !ok || svc.Spec.ClusterIP != "10.7.0.1" || len(svc.Spec.Ports) != 1 {
		t.Fatalf("the Service is %+v", svc)
	}
	if p := svc.Spec.Ports[0]; p.Port != 443 || p.TargetPort.IntVal != 7443 {
		t.Errorf("its port is %+v", p)
	}
	want := map[string][]string{"kubernetes": {"192.0.2.1", "192.0.2.2"}, "kubernetes-ipv6": {"2001:db8::1"}}
	if diff := cmp.Diff(want, apiAddresses(store.View())); diff != "" {
		t.Errorf("addresses (-want +got):\n%s", diff)
	}
}

func TestAPIServiceWaitsForFirstServer(t *testing.T) {
	store := statetest.New(t)
	settle(t, store)
	if _, ok := state.Get[*corev1.Service](store.View(), apiKey); ok {
		t.Error("there is a Service although no server has registered")
	}
}

func TestAPIServiceFollowsServers(t *testing.T) {
	store := statetest.New(t, server("a", "192.0.2.1:7443"), server("b", "192.0.2.2:7443"))
	settle(t, store)
	statetest.Update(t, store, func(tx *state.Txn) {
		a, _ := state.Get[*object.Server](tx, state.Key{Name: "a"})
		tx.Delete(a)
		b, _ := state.Get[*object.Server](tx, state.Key{Name: "b"})
		moved := b.DeepCopy()
		moved.Spec.Endpoint = "192.0.2.9:7443"
		tx.Update(moved)
		tx.Create(server("c", "192.0.2.3:8443"))
	})
	settle(t, store)
	want := map[string][]string{"kubernetes": {"192.0.2.9"}, "kubernetes-8443": {"192.0.2.3"}}
	if diff := cmp.Diff(want, apiAddresses(store.View())); diff != "" {
		t.Errorf("after changes (-want +got):\n%s", diff)
	}
	statetest.Update(t, store, func(tx *state.Txn) {
		c, _ := state.Get[*object.Server](tx, state.Key{Name: "c"})
		tx.Delete(c)
	})
	settle(t, store)
	want = map[string][]string{"kubernetes": {"192.0.2.9"}}
	if diff := cmp.Diff(want, apiAddresses(store.View())); diff != "" {
		t.Errorf("after the last server on port 8443 left (-want +got):\n%s", diff)
	}
}

func TestBuiltInServicesSkipNoOpWrites(t *testing.T) {
	store := statetest.New(t, server("a", "192.0.2.1:7443"), node("n", "10.244.0.0/24", corev1.ConditionTrue))
	settle(t, store)
	before := store.View().Version
	settle(t, store)
	if after := store.View().Version; after != before {
		t.Errorf("%d objects were written although nothing had changed", after-before)
	}
}

func TestAPIServiceDriftIsCorrected(t *testing.T) {
	store := statetest.New(t, server("a", "192.0.2.1:7443"))
	settle(t, store)
	want := state.Len[*discoveryv1.EndpointSlice](store.View())
	statetest.Update(t, store, func(tx *state.Txn) {
		svc, _ := state.Get[*corev1.Service](tx, apiKey)
		svc = svc.DeepCopy()
		svc.Labels = nil
		svc.Spec.Ports[0].Port = 80
		tx.Update(svc)
		slice, _ := state.Get[*discoveryv1.EndpointSlice](tx, apiKey)
		slice = slice.DeepCopy()
		slice.Endpoints = nil
		slice.Ports = nil
		tx.Update(slice)
		tx.Create(newSlice(apiKey, "another", nil))
	})
	settle(t, store)
	svc, _ := state.Get[*corev1.Service](store.View(), apiKey)
	if svc.Labels["component"] != "apiserver" || svc.Spec.Ports[0].Port != 443 {
		t.Errorf("the Service is still %+v", svc)
	}
	slice, _ := state.Get[*discoveryv1.EndpointSlice](store.View(), apiKey)
	if len(slice.Endpoints) != 1 || len(slice.Ports) != 1 {
		t.Errorf("the slice is still %+v", slice)
	}
	if got := state.Len[*discoveryv1.EndpointSlice](store.View()); got != want {
		t.Errorf("%d slices, want %d: a foreign one is still there", got, want)
	}
}
