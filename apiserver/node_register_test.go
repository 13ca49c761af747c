package apiserver_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func registration(name string, pods ...corev1.Pod) nodeproto.Registration {
	node := &corev1.Node{}
	node.Name = name
	node.Labels = map[string]string{"kubernetes.io/hostname": name}
	return nodeproto.Registration{
		Cluster: "home",
		Address: name + ":7444",
		Pods:    pods,
		Node:    node,
	}
}

// runningPod returns a running Pod as an agent registers it.
func runningPod(name, node, uid, ip string) corev1.Pod {
	p := pod("a", name, node)
	p.UID = types.UID(uid)
	p.ResourceVersion = "77"
	p.Status.PodIP = ip
	p.Status.Phase = corev1.PodRunning
	p.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "lost", UID: "lost"}}
	return *p
}

func TestRegistrationGivesEachNodeItsRange(t *testing.T) {
	s := serve(t, apiserver.Config{}, cluster("home", "10.1.0.0/22"))
	register := func(name string, pods ...corev1.Pod) (string, error) {
		got, err := s.agent(name).Register(t.Context(), registration(name, pods...))
		return got.PodCIDR, err
	}
	for _, tc := range []struct{ node, podIP, want string }{
		{"n1", "", "10.1.0.0/24"},
		{"n2", "10.1.3.9", "10.1.3.0/24"}, // the range of its Pod
		{"n1", "10.1.2.9", "10.1.0.0/24"}, // keeps its range
		{"n3", "10.1.3.7", "10.1.1.0/24"}, // the range of its Pod is n2's
	} {
		got, err := register(tc.node, runningPod("p-"+tc.node, tc.node, "u-"+tc.node, tc.podIP))
		if err != nil || got != tc.want {
			t.Errorf("%s with a Pod at %q: %s, %v, want %s", tc.node, tc.podIP, got, err, tc.want)
		}
	}
	node, _ := state.Get[*corev1.Node](s.store.View(), state.Key{Name: "n2"})
	if node.Annotations[agentproxy.AddressAnnotation] != "n2:7444" || node.Labels["kubernetes.io/hostname"] != "n2" {
		t.Errorf("%+v", node.ObjectMeta)
	}
}

func TestRegistrationFailsWithoutAFreeRange(t *testing.T) {
	s := serve(t, apiserver.Config{}, cluster("home", "10.1.0.0/24"), nodeWithAddress("n9", "10.1.0.0/24", "192.0.2.1"))
	_, err := s.agent("n1").Register(t.Context(), registration("n1"))
	if !apierrors.IsServiceUnavailable(err) || !strings.Contains(err.Error(), "10.1.0.0/24") {
		t.Errorf("%v, want unavailable, and the cluster's range", err)
	}
}

// Many published manifests still select nodes by the old names of these labels.
func TestNodesHaveTheirLabelsUnderOldAndNewNames(t *testing.T) {
	s := serve(t, apiserver.Config{}, cluster("home", ""))
	r := registration("n1")
	r.Node.Labels = map[string]string{"kubernetes.io/os": "linux", "kubernetes.io/arch": "arm64"}
	if _, err := s.agent("n1").Register(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	node, _ := state.Get[*corev1.Node](s.store.View(), state.Key{Name: "n1"})
	want := map[string]string{
		"kubernetes.io/hostname":  "n1",
		"kubernetes.io/os":        "linux",
		"kubernetes.io/arch":      "arm64",
		"beta.kubernetes.io/os":   "linux",
		"beta.kubernetes.io/arch": "arm64",
	}
	if diff := cmp.Diff(want, node.Labels); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

// rebuiltCluster returns a cluster that has lost its data, and waits for its nodes to return.
func rebuiltCluster() *object.Cluster {
	c := cluster("home", "10.1.0.0/16")
	c.Status.Conditions = []metav1.Condition{{Type: object.Recovering, Status: metav1.ConditionTrue}}
	return c
}

// While a rebuilt cluster recovers, a node that returns gets its old range. New nodes have to wait, because any range
// may belong to a node that has not returned yet.
func TestRebuiltClusterReservesPodCIDRs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := statetest.New(t, rebuiltCluster())
		a := inMemoryAPI(store)
		go func() { _ = a.Run(t.Context()) }()
		register := func(name, oldRange string) string {
			req := registration(name)
			req.Node.Spec.PodCIDR = oldRange
			got, err := nodeproto.NewWithTransport(inProcess{a, name}, "server").Register(t.Context(), req)
			if apierrors.IsServiceUnavailable(err) {
				return "wait"
			} else if err != nil {
				t.Fatal(err)
			}
			return got.PodCIDR
		}
		type step struct{ node, oldRange, want string }
		check := func(steps ...step) {
			t.Helper()
			for _, s := range steps {
				if got := register(s.node, s.oldRange); got != s.want {
					t.Errorf("%s, which had %q: %s, want %s", s.node, s.oldRange, got, s.want)
				}
			}
		}
		check(
			step{"new", "", "wait"},
			step{"idle", "10.1.1.0/24", "10.1.1.0/24"},
			step{"new", "", "wait"},
			step{"twin", "10.1.1.0/24", "wait"}, // idle has its range
			step{"foreign", "10.9.1.0/24", "wait"},
			step{"first", "10.1.0.0/24", "10.1.0.0/24"},
		)
		statetest.Update(t, store, func(tx *state.Txn) { // the cluster has recovered
			c, _ := state.Get[*object.Cluster](tx, state.Key{Name: "home"})
			c = c.DeepCopy()
			c.Status.Conditions[0].Status = metav1.ConditionFalse
			tx.SetStatus(c)
		})
		check(
			step{"new", "", "10.1.2.0/24"},
			step{"late", "10.1.7.0/24", "10.1.7.0/24"},
			step{"twin", "10.1.1.0/24", "10.1.3.0/24"},
		)
	})
}

// The old nodes of a rebuilt cluster may never return.
func TestRebuiltClusterAcceptsNewNodesAfterDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := inMemoryAPI(statetest.New(t, rebuiltCluster()))
		go func() { _ = a.Run(t.Context()) }()
		begun := time.Now()
		for {
			agent := nodeproto.NewWithTransport(inProcess{a, "new"}, "server")
			got, err := agent.Register(t.Context(), registration("new"))
			if err == nil {
				waited := time.Since(begun)
				if got.PodCIDR != "10.1.0.0/24" || waited < time.Minute || waited > 3*time.Minute {
					t.Errorf("%s after %s, want 10.1.0.0/24 after one to three minutes", got.PodCIDR, waited)
				}
				return
			} else if !apierrors.IsServiceUnavailable(err) || time.Since(begun) > time.Hour {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
	})
}

// slowLog is a log on a slow disk.
type slowLog struct{ statetest.Log }

func (l *slowLog) Append(ctx context.Context, entry []byte) ([]error, error) {
	time.Sleep(10 * time.Millisecond) // virtual
	return l.Log.Append(ctx, entry)
}

// Nodes with the same range could not reach each other's Pods.
func TestNodesThatRegisterTogetherGetDifferentRanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := state.New(tables.Schema(), time.Now)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = store.Commit(ctx, &slowLog{statetest.Log{Store: store}}) }()
		if err := store.WaitForLeadership(ctx); err != nil {
			t.Fatal(err)
		}
		statetest.Put(t, store, cluster("home", "10.1.0.0/16"))
		a := inMemoryAPI(store)
		go func() { _ = a.Run(ctx) }()
		ranges := make([]string, 3)
		var joining sync.WaitGroup
		for i, name := range []string{"n1", "n2", "n3"} {
			joining.Go(func() {
				agent := nodeproto.NewWithTransport(inProcess{a, name}, "server")
				got, err := agent.Register(t.Context(), registration(name))
				if err != nil {
					t.Error(err)
				}
				ranges[i] = got.PodCIDR
			})
		}
		joining.Wait()
		slices.Sort(ranges)
		if diff := cmp.Diff([]string{"10.1.0.0/24", "10.1.1.0/24", "10.1.2.0/24"}, ranges); diff != "" {
			t.Errorf("ranges (-want +got):\n%s", diff)
		}
	})
}

func TestRegistrationIsForTheRightClusterAndNode(t *testing.T) {
	s := serve(t, apiserver.Config{}, cluster("home", ""))
	wrong := registration("n1")
	wrong.Cluster = "away"
	_, err := s.agent("n1").Register(t.Context(), wrong)
	if !apierrors.IsConflict(err) {
		t.Fatalf("%v, want a conflict", err)
	}
	if !strings.Contains(err.Error(), `"away"`) || !strings.Contains(err.Error(), `"home"`) {
		t.Errorf("%v, want it to name both clusters", err)
	}
	if _, err := s.agent("n2").Register(t.Context(), registration("n1")); !apierrors.IsForbidden(err) {
		t.Errorf("another node's name: %v, want forbidden", err)
	}
	got, err := s.agent("n1").Register(t.Context(), registration("n1"))
	want := nodeproto.RegisterResponse{
		PodCIDR:     "10.244.0.0/24",
		ClusterCIDR: "10.244.0.0/16",
		ServiceCIDR: "10.96.0.0/16",
		DNS:         "10.96.0.10",
		Version:     uint64(s.store.View().Version),
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v, -want +got:\n%s", err, diff)
	}
}

// A server that has lost its data adopts the Pods that run.
func TestRegistrationAdoptsPodsOfUnknownNode(t *testing.T) {
	s := serve(t, apiserver.Config{},
		cluster("home", ""),
		pod("a", "unbound", ""),
		pod("a", "elsewhere", "n2"),
		pod("a", "pinned", "n1"),
	)
	req := registration("n1",
		runningPod("old", "n1", "u1", "10.244.7.2"),
		runningPod("unbound", "n1", "u2", "10.244.7.3"),
		runningPod("elsewhere", "n1", "u3", ""),
		runningPod("of-the-nodes-old-name", "n0", "u4", ""),
		runningPod("pinned", "n1", "u5", ""),
	)
	got, err := s.agent("n1").Register(t.Context(), req)
	if err != nil || got.Adopted != 4 || got.PodCIDR != "10.244.7.0/24" {
		t.Fatalf("%+v, %v, want 4 adopted Pods and their range", got, err)
	}
	view := s.store.View()
	adopted := map[string]types.UID{"old": "u1", "unbound": "u2", "of-the-nodes-old-name": "u4", "pinned": "u5"}
	for name, uid := range adopted {
		p, ok := state.Get[*corev1.Pod](view, state.Key{Namespace: "a", Name: name})
		if !ok || p.UID != uid || p.Spec.NodeName != "n1" {
			t.Errorf("%s was not adopted: %+v", name, p)
		} else if p.Status.Phase != corev1.PodRunning || len(p.OwnerReferences) != 0 {
			t.Errorf("%s: %+v, want it running and without its lost owner", name, p)
		}
	}
	if p, _ := state.Get[*corev1.Pod](view, state.Key{Namespace: "a", Name: "elsewhere"}); p.Spec.NodeName != "n2" {
		t.Error("a Pod of another node was replaced")
	}
	got, err = s.agent("n1").Register(t.Context(), registration("n1", runningPod("late", "n1", "u9", "")))
	if err != nil || got.Adopted != 0 || got.PodCIDR != "10.244.7.0/24" {
		t.Errorf("a known node: %+v, %v, want nothing adopted and the same range", got, err)
	}
}

// A finished Pod still has its address in its status. That address may be from a range that the node had earlier.
func TestPodCIDRIgnoresAddressesOfFinishedPods(t *testing.T) {
	s := serve(t, apiserver.Config{}, cluster("home", ""))
	done := runningPod("done", "n1", "u1", "10.244.7.2")
	done.Status.Phase = corev1.PodSucceeded
	web := runningPod("web", "n1", "u2", "10.244.8.3")
	got, err := s.agent("n1").Register(t.Context(), registration("n1", done, web))
	if err != nil || got.PodCIDR != "10.244.8.0/24" {
		t.Errorf("range %s (%v), want that of the running Pod", got.PodCIDR, err)
	}
}

// A node must not be able to claim addresses of others while a cluster is rebuilt.
func TestAdoptedPodsKeepOnlyAddressesOfTheirNode(t *testing.T) {
	s := serve(t, apiserver.Config{}, cluster("home", ""))
	onHost := runningPod("host", "n1", "u3", "192.0.2.1")
	onHost.Spec.HostNetwork = true
	onOtherHost := runningPod("other-host", "n1", "u4", "192.0.2.66")
	onOtherHost.Spec.HostNetwork = true
	req := registration("n1",
		runningPod("own-range", "n1", "u1", "10.244.7.2"),
		runningPod("other-range", "n1", "u2", "10.244.9.3"),
		onHost,
		onOtherHost,
	)
	req.Node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2.1"}}
	if got, err := s.agent("n1").Register(t.Context(), req); err != nil || got.Adopted != 4 {
		t.Fatalf("%+v, %v", got, err)
	}
	addresses := func() map[string]string {
		found := map[string]string{}
		for p := range state.List[*corev1.Pod](s.store.View(), "a") {
			found[p.Name] = p.Status.PodIP
		}
		return found
	}
	want := map[string]string{
		"own-range":   "10.244.7.2",
		"other-range": "",
		"host":        "192.0.2.1",
		"other-host":  "",
	}
	if diff := cmp.Diff(want, addresses()); diff != "" {
		t.Errorf("addresses (-want +got):\n%s", diff)
	}
	claim := nodeproto.PodStatus{
		PodRef: nodeproto.PodRef{Namespace: "a", Name: "host", UID: "u3"},
		Status: corev1.PodStatus{PodIP: "192.0.2.66"},
	}
	report := nodeproto.Report{Node: "n1", Statuses: map[types.UID]nodeproto.PodStatus{"u3": claim}}
	if err := s.agent("n1").Report(t.Context(), report); err != nil {
		t.Fatal(err)
	}
	if got := addresses()["host"]; got != "" {
		t.Errorf("a Pod in the host's network got the address %s of another host", got)
	}
}

func TestP13AdoptedPodGetsNoSecondWriter(t *testing.T) {
	running, waiting := runningPod("old", "n1", "u1", "10.1.0.2"), pod("a", "new", "")
	claim := &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}
	running.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: claim}}}
	waiting.Spec.Volumes = running.Spec.Volumes
	waiting.OwnerReferences = []metav1.OwnerReference{{Kind: "ReplicaSet", Name: "db", Controller: new(true)}}
	s := serve(t, apiserver.Config{}, cluster("home", "10.1.0.0/16"), waiting)
	if _, err := s.agent("n1").Register(t.Context(), registration("n1", running)); err != nil {
		t.Fatal(err)
	}
	if _, ok := state.Get[*corev1.Pod](s.store.View(), state.KeyOf(waiting)); ok {
		t.Error("the replacement can still be scheduled")
	}
}
