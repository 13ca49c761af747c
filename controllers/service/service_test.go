package service

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func serviceOf(name string, spec corev1.ServiceSpec) *corev1.Service {
	if spec.Ports == nil {
		spec.Ports = []corev1.ServicePort{{Protocol: corev1.ProtocolTCP, Port: 80}}
	}
	if spec.Type == "" {
		spec.Type = corev1.ServiceTypeClusterIP
	}
	return &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}, Spec: spec}
}

func settle(t *testing.T, store *state.Store) {
	t.Helper()
	if err := engine.RunUntilIdle(t.Context(), store, []engine.Controller{Controller()}, time.Now()); err != nil {
		t.Fatal(err)
	}
}

func get(store *state.Store, name string) *corev1.Service {
	svc, _ := state.Get[*corev1.Service](store.View(), state.Key{Namespace: "default", Name: name})
	return svc
}

func TestServiceIPsAreUniqueAndSurviveRebuild(t *testing.T) {
	first, second := allocated700(t), allocated700(t)
	if diff := cmp.Diff(first, second); diff != "" {
		t.Errorf("Services by address (-before +after a rebuild):\n%s", diff)
	}
	if got := first["10.96.0.10"]; got != "declared" {
		t.Errorf("the declared address went to %q", got)
	}
}

// allocated700 returns which of 700 Services in a new cluster got which address.
func allocated700(t *testing.T) map[string]string {
	t.Helper()
	store := statetest.New(t, serviceOf("declared", corev1.ServiceSpec{ClusterIP: "10.96.0.10"}))
	for i := range 699 {
		statetest.Put(t, store, serviceOf(fmt.Sprint("s", i), corev1.ServiceSpec{}))
	}
	settle(t, store)
	found := map[string]string{}
	for svc := range state.List[*corev1.Service](store.View(), "") {
		spec := svc.Spec
		addr, err := netip.ParseAddr(spec.ClusterIP)
		if err != nil || !netip.MustParsePrefix(object.DefaultServiceCIDR).Contains(addr) {
			t.Fatalf("%s has address %q", svc.Name, spec.ClusterIP)
		}
		if other, taken := found[spec.ClusterIP]; taken {
			t.Fatalf("%s and %s share %s", svc.Name, other, spec.ClusterIP)
		}
		found[spec.ClusterIP] = svc.Name
	}
	return found
}

func TestServiceAllocationByType(t *testing.T) {
	withNodePort := []corev1.ServicePort{{Protocol: "TCP", Port: 80, NodePort: 30080}}
	for name, tc := range map[string]struct {
		spec     corev1.ServiceSpec
		address  string // "*" for any
		nodePort bool
	}{
		"ClusterIP": {
			address: "*",
		},
		"headless": {
			spec:    corev1.ServiceSpec{ClusterIP: "None"},
			address: "None",
		},
		"NodePort": {
			spec:     corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort},
			address:  "*",
			nodePort: true,
		},
		"LoadBalancer": {
			spec:     corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer},
			address:  "*",
			nodePort: true,
		},
		"LoadBalancer without node ports": {
			spec: corev1.ServiceSpec{
				Type:                          corev1.ServiceTypeLoadBalancer,
				AllocateLoadBalancerNodePorts: new(false),
			},
			address: "*",
		},
		"ExternalName": {
			spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "a.b"},
		},
		"NodePort that became ClusterIP": {
			spec:    corev1.ServiceSpec{Ports: withNodePort},
			address: "*",
		},
		"ClusterIP that became ExternalName": {
			spec: corev1.ServiceSpec{
				Type:         corev1.ServiceTypeExternalName,
				ExternalName: "a.b",
				ClusterIP:    "10.96.3.4",
				ClusterIPs:   []string{"10.96.3.4"},
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			store := statetest.New(t, serviceOf("s", tc.spec))
			settle(t, store)
			svc := get(store, "s")
			if got := svc.Spec.ClusterIP; got != tc.address && (tc.address != "*" || got == "" || got == "None") {
				t.Errorf("address %q, want %q", got, tc.address)
			}
			if got := svc.Spec.Ports[0].NodePort; (got != 0) != tc.nodePort {
				t.Errorf("node port %d", got)
			}
			if err := consistent(svc.Spec); err != nil {
				t.Error(err)
			}
			before := store.View().Version
			settle(t, store)
			if store.View().Version != before {
				t.Error("the Service was written again although it has all it needs")
			}
		})
	}
}

// consistent checks the fields that follow from the cluster address.
func consistent(spec corev1.ServiceSpec) error {
	if spec.ClusterIP == "" {
		if spec.ClusterIPs != nil || spec.IPFamilies != nil || spec.IPFamilyPolicy != nil {
			return fmt.Errorf("a Service without an address has %+v", spec)
		}
		return nil
	}
	if !slices.Equal(spec.ClusterIPs, []string{spec.ClusterIP}) ||
		!slices.Equal(spec.IPFamilies, []corev1.IPFamily{corev1.IPv4Protocol}) ||
		spec.IPFamilyPolicy == nil || *spec.IPFamilyPolicy != corev1.IPFamilyPolicySingleStack {
		return fmt.Errorf("a Service with address %s has %+v", spec.ClusterIP, spec)
	}
	return nil
}

func TestServiceIPIsIndependentOfOtherServices(t *testing.T) {
	alone := statetest.New(t, serviceOf("web", corev1.ServiceSpec{}))
	settle(t, alone)
	beside := statetest.New(t, serviceOf("db", corev1.ServiceSpec{}), serviceOf("web", corev1.ServiceSpec{}))
	settle(t, beside)
	if a, b := get(alone, "web").Spec.ClusterIP, get(beside, "web").Spec.ClusterIP; a != b {
		t.Errorf("%s alone, but %s beside another Service", a, b)
	}
}

func TestServiceCIDRMustBeValid(t *testing.T) {
	for _, cidr := range []string{"10.96.0.0", "2001:db8::/112"} {
		cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
		cluster.Spec.ServiceCIDR = cidr
		store := statetest.New(t, cluster, serviceOf("s", corev1.ServiceSpec{}))
		err := engine.RunUntilIdle(t.Context(), store, []engine.Controller{Controller()}, time.Now())
		if err == nil || !strings.Contains(err.Error(), cidr) {
			t.Errorf("error %v, want one about %s", err, cidr)
		}
	}
}

func TestServiceNodePortsAvoidDeclaredOnes(t *testing.T) {
	store := statetest.New(t)
	for i := range 50 {
		spec := corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort, Ports: []corev1.ServicePort{
			{Name: "a", Protocol: "TCP", Port: 80}, {Name: "b", Protocol: "TCP", Port: 81, NodePort: 30000 + int32(i)},
		}}
		statetest.Put(t, store, serviceOf(fmt.Sprint("s", i), spec))
	}
	settle(t, store)
	seen := map[int32]bool{}
	for svc := range state.List[*corev1.Service](store.View(), "") {
		for _, p := range svc.Spec.Ports {
			if p.NodePort < 30000 || p.NodePort > 32767 || seen[p.NodePort] {
				t.Errorf("%s: node port %d is out of range or taken twice", svc.Name, p.NodePort)
			}
			seen[p.NodePort] = true
		}
	}
	if got := get(store, "s7").Spec.Ports[1].NodePort; got != 30007 {
		t.Errorf("the declared node port became %d", got)
	}
}

func TestServiceCIDRExhaustionIsReportedOnce(t *testing.T) {
	store := statetest.New(t, &object.Cluster{
		ObjectMeta: metav1.ObjectMeta{Name: "c"},
		Spec:       object.ClusterSpec{ServiceCIDR: "10.1.0.0/29"},
	})
	for i := range 8 {
		statetest.Put(t, store, serviceOf(fmt.Sprint("s", i), corev1.ServiceSpec{}))
	}
	settle(t, store)
	settle(t, store)
	without := ""
	for svc := range state.List[*corev1.Service](store.View(), "") {
		if svc.Spec.ClusterIP == "" {
			without = svc.Name
		}
	}
	events := state.Len[*corev1.Event](store.View())
	if without == "" || events != 3 { // 8 Services, 5 addresses
		t.Fatalf("%d Events; without address: %q", events, without)
	}
	for e := range state.List[*corev1.Event](store.View(), "") {
		if e.Count != 1 {
			t.Errorf("the failure of %s was reported %d times", e.InvolvedObject.Name, e.Count)
		}
	}
	statetest.Update(t, store, func(tx *state.Txn) {
		for svc := range state.List[*corev1.Service](store.View(), "") {
			if svc.Name != without {
				tx.Delete(svc)
			}
		}
	})
	settle(t, store)
	if get(store, without).Spec.ClusterIP == "" {
		t.Error("no address although some are free now")
	}
}

func TestServiceFailuresDoNotBlockOtherServices(t *testing.T) {
	store := statetest.New(t, &object.Cluster{
		ObjectMeta: metav1.ObjectMeta{Name: "c"},
		Spec:       object.ClusterSpec{ServiceCIDR: "10.1.0.0/29"},
	})
	for i := range burst + 10 {
		statetest.Put(t, store, serviceOf(fmt.Sprint("s", i), corev1.ServiceSpec{}))
	}
	statetest.Put(t, store, serviceOf("z", corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort}))
	settle(t, store)
	if get(store, "z").Spec.Ports[0].NodePort == 0 {
		t.Error("the last Service has no node port")
	}
}

func TestServiceNodePortFollowsType(t *testing.T) {
	store := statetest.New(t, serviceOf("s", corev1.ServiceSpec{}))
	settle(t, store)
	for _, kind := range []corev1.ServiceType{corev1.ServiceTypeNodePort, corev1.ServiceTypeClusterIP} {
		statetest.Update(t, store, func(tx *state.Txn) {
			svc := get(store, "s").DeepCopy()
			svc.Spec.Type = kind
			tx.Update(svc)
		})
		settle(t, store)
		port := get(store, "s").Spec.Ports[0].NodePort
		if has := port != 0; has != (kind == corev1.ServiceTypeNodePort) {
			t.Errorf("a Service of type %s has the node port %d", kind, port)
		}
	}
}

func TestServiceKeepsIPWithoutFreeNodePort(t *testing.T) {
	all := corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort}
	for i := range int32(portCount) {
		port := corev1.ServicePort{Protocol: corev1.ProtocolTCP, Port: i + 1, NodePort: firstPort + i}
		all.Ports = append(all.Ports, port)
	}
	another := serviceOf("s", corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort})
	store := statetest.New(t, serviceOf("all", all), another)
	settle(t, store)
	if spec := get(store, "s").Spec; spec.ClusterIP == "" || spec.Ports[0].NodePort != 0 {
		t.Errorf("address %q and node port %d", spec.ClusterIP, spec.Ports[0].NodePort)
	}
	for e := range state.List[*corev1.Event](store.View(), "") {
		if e.InvolvedObject.Name != "s" || e.Message != errNoPort.Error() {
			t.Errorf("the Event about %s is %q", e.InvolvedObject.Name, e.Message)
		}
	}
	if got := state.Len[*corev1.Event](store.View()); got != 1 {
		t.Errorf("%d Events, want 1", got)
	}
}
