package nodelifecycle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// joined returns a node as its agent registers it.
func joined(name string) *corev1.Node {
	return &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       corev1.NodeSpec{PodCIDR: "10.1.0.0/24"},
		Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{
			{Type: corev1.NodeReady, Status: corev1.ConditionTrue},
			{Type: corev1.NodeMemoryPressure, Status: corev1.ConditionFalse},
			{Type: object.PullCondition, Status: corev1.ConditionTrue},
		}, Allocatable: corev1.ResourceList{corev1.ResourcePods: resource.MustParse("110")}},
	}
}

func readyPod(name, node string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name},
		Spec:       corev1.PodSpec{NodeName: node},
		Status: corev1.PodStatus{
			Phase:      corev1.PodRunning,
			Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
		},
	}
}

// term runs the controllers as a leader does, in virtual time. Nodes that are alive send a heartbeat every 10 s.
type term struct {
	t          *testing.T
	store      *state.Store
	heartbeats *Heartbeats
	alive      map[string]bool
	end        func()
}

var errEnd = errors.New("the term is over")

func startTerm(t *testing.T, store *state.Store, nodes ...string) *term {
	m := &term{
		t:          t,
		store:      store,
		heartbeats: NewHeartbeats(time.Now()),
		alive:      map[string]bool{},
	}
	for _, n := range nodes {
		m.alive[n] = true
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	ended := make(chan error, 2)
	metrics := engine.NewMetrics(prometheus.NewRegistry())
	for _, c := range Controllers(m.heartbeats, sched.PlaceSuccessors) {
		go func() { ended <- c.Run(ctx, store, slog.New(slog.DiscardHandler), metrics) }()
	}
	m.end = func() {
		cancel(errEnd)
		for range 2 {
			<-ended
		}
	}
	m.advance(0)
	return m
}

// advance lets time pass, with heartbeats.
func (m *term) advance(d time.Duration) {
	for end := time.Now().Add(d); ; {
		for n, alive := range m.alive {
			if alive {
				m.heartbeats.Record(n, time.Now())
			}
		}
		if !time.Now().Before(end) {
			break
		}
		time.Sleep(min(10*time.Second, time.Until(end)))
	}
	synctest.Wait()
}

// register does what the agent of a NotReady node does when it comes back.
func (m *term) register(name string) {
	m.alive[name] = true
	m.heartbeats.Record(name, time.Now())
	statetest.Update(m.t, m.store, func(tx *state.Txn) {
		node, _ := state.Get[*corev1.Node](tx, state.Key{Name: name})
		back := node.DeepCopy()
		back.Status = joined(name).Status
		tx.SetStatus(back)
	})
	synctest.Wait()
}

func (m *term) node(name string) *corev1.Node {
	node, ok := state.Get[*corev1.Node](m.store.View(), state.Key{Name: name})
	if !ok {
		m.t.Fatalf("no node %s", name)
	}
	return node
}

func (m *term) pods() int { return state.Len[*corev1.Pod](m.store.View()) }

// taintNames returns the node's taints as key:effect.
func taintNames(node *corev1.Node) (names []string) {
	for _, t := range node.Spec.Taints {
		names = append(names, t.Key+":"+string(t.Effect))
	}
	return names
}

func numberedNodes(n int) (names []string, nodes []object.Object) {
	for i := range n {
		names = append(names, fmt.Sprintf("n%04d", i))
		nodes = append(nodes, joined(names[i]))
	}
	return names, nodes
}

func homeCluster() *object.Cluster {
	return &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
}

func TestNodeIsUnreachableAfterGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, nodes := numberedNodes(3)
		m := startTerm(t, statetest.New(t, append(nodes, readyPod("p", names[0]))...), names...)
		defer m.end()
		m.advance(time.Hour)
		if len(m.node(names[0]).Spec.Taints) != 0 {
			t.Fatalf("a healthy node has the taints %v", m.node(names[0]).Spec.Taints)
		}
		version := m.store.View().Version
		m.alive[names[0]] = false
		m.advance(19 * time.Second)
		if m.store.View().Version != version {
			t.Error("something was written before the time was over")
		}
		m.advance(2 * time.Second)
		node := m.node(names[0])
		want := []string{"node.kubernetes.io/unreachable:NoSchedule", "node.kubernetes.io/unreachable:NoExecute"}
		if diff := cmp.Diff(want, taintNames(node)); diff != "" {
			t.Errorf("taints (-want +got):\n%s", diff)
		}
		c := node.Status.Conditions
		if !object.NodeUnreachable(node) || c[1].Status != corev1.ConditionUnknown ||
			c[2].Status != corev1.ConditionTrue {
			t.Errorf("conditions %+v", c)
		}
		pod, _ := state.Get[*corev1.Pod](m.store.View(), state.Key{Namespace: "default", Name: "p"})
		if c := pod.Status.Conditions[0]; c.Status != corev1.ConditionFalse || c.Reason != "NodeNotReady" {
			t.Errorf("the condition of its Pod is %+v", c)
		}
		m.register(names[0])
		if got := taintNames(m.node(names[0])); len(got) != 0 {
			t.Errorf("it is back but still has the taints %v", got)
		}
	})
}

func TestNodeStaysUnreachableUntilItRegisters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, nodes := numberedNodes(3)
		m := startTerm(t, statetest.New(t, nodes...), names...)
		defer m.end()
		m.alive[names[0]] = false
		m.advance(time.Minute)
		m.alive[names[0]] = true
		m.advance(time.Hour)
		if !object.NodeUnreachable(m.node(names[0])) {
			t.Error("heartbeats alone made the node Ready")
		}
		m.register(names[0])
		if object.NodeUnreachable(m.node(names[0])) {
			t.Error("the node registered and is still lost")
		}
	})
}

// The Pods on the node stay, and so do taints that Git declares.
func TestNodeUnderPressureIsTainted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, nodes := numberedNodes(3)
		own := corev1.Taint{Key: "gpu", Effect: corev1.TaintEffectNoSchedule}
		nodes[0].(*corev1.Node).Spec.Taints = []corev1.Taint{own}
		m := startTerm(t, statetest.New(t, append(nodes, readyPod("p", names[0]))...), names...)
		defer m.end()
		say := func(status corev1.ConditionStatus) []corev1.Taint {
			statetest.Update(t, m.store, func(tx *state.Txn) {
				changed := m.node(names[0]).DeepCopy()
				changed.Status.Conditions[1].Status = status
				tx.SetStatus(changed)
			})
			m.advance(time.Minute)
			return m.node(names[0]).Spec.Taints
		}
		want := []corev1.Taint{own, {Key: corev1.TaintNodeMemoryPressure, Effect: corev1.TaintEffectNoSchedule}}
		if diff := cmp.Diff(want, say(corev1.ConditionTrue)); diff != "" {
			t.Errorf("under pressure (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff(want[:1], say(corev1.ConditionFalse)); diff != "" {
			t.Errorf("afterwards (-want +got):\n%s", diff)
		}
		if _, ok := state.Get[*corev1.Pod](m.store.View(), state.Key{Namespace: "default", Name: "p"}); !ok {
			t.Error("its Pod was evicted")
		}
	})
}

// If too many nodes are unreachable, their Pods stay in service. Nodes that Git declares but that never joined do not
// count for that, and neither do NotReady nodes without Pods.
func TestNodePodsBecomeNotReadyDespiteAbsentNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, nodes := numberedNodes(5)
		for _, name := range []string{"x1", "x2", "x3", "x4"} {
			nodes = append(nodes, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}})
		}
		m := startTerm(t, statetest.New(t, append(nodes, homeCluster(), readyPod("p", names[0]))...), names[:3]...)
		defer m.end()
		m.advance(time.Hour)
		m.alive[names[0]] = false
		m.advance(monitorGracePeriod + 5*time.Second)
		pod, _ := state.Get[*corev1.Pod](m.store.View(), state.Key{Namespace: "default", Name: "p"})
		if c := pod.Status.Conditions[0]; c.Status != corev1.ConditionFalse {
			t.Errorf("the condition of the lost node's Pod is %+v", c)
		}
	})
}

func TestEvictionFollowsTolerationSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, nodes := numberedNodes(3)
		brief := readyPod("tolerates 30 s", names[0])
		brief.Spec.Tolerations = []corev1.Toleration{{
			Key:               corev1.TaintNodeUnreachable,
			Operator:          corev1.TolerationOpExists,
			TolerationSeconds: new(int64(30)),
		}}
		patient := readyPod("tolerates everything", names[0])
		patient.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
		terminating := readyPod("terminating", names[0])
		terminating.DeletionTimestamp = new(metav1.Now())
		objects := append(nodes, homeCluster(),
			readyPod("plain", names[0]), readyPod("on another node", names[1]), brief, patient, terminating)
		m := startTerm(t, statetest.New(t, objects...), names...)
		defer m.end()
		m.advance(time.Minute)
		m.alive[names[0]] = false
		silentSince := time.Now()
		for _, step := range []struct {
			at   time.Duration // time since the last heartbeat
			left int
		}{
			{49 * time.Second, 5},
			{52 * time.Second, 4}, // "brief" is evicted: 20 s until unreachable, plus its 30 s toleration
			{318 * time.Second, 4},
			{322 * time.Second, 2}, // the plain and the terminating Pod are evicted after 5 minutes
			{23 * time.Hour, 2},
		} {
			if m.advance(step.at - time.Since(silentSince)); m.pods() != step.left {
				t.Errorf("%d Pods after %v, want %d", m.pods(), step.at, step.left)
			}
		}
	})
}

func TestNodeGracePeriodRestartsWithNewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, nodes := numberedNodes(3)
		store := statetest.New(t, append(nodes, readyPod("p", names[0]))...)
		m := startTerm(t, store, names...)
		m.alive[names[0]] = false
		m.advance(time.Minute)
		m.end()
		time.Sleep(time.Hour) // There is no leader, and the Pod's toleration expires.
		m = startTerm(t, store, names[1:]...)
		defer m.end()
		m.advance(19 * time.Second)
		if m.pods() != 1 {
			t.Error("the Pod was evicted before its node had the time to send a heartbeat")
		}
		for _, n := range names[1:] {
			if object.NodeUnreachable(m.node(n)) {
				t.Errorf("%s was declared lost too early", n)
			}
		}
		m.advance(2 * time.Second)
		if m.pods() != 0 {
			t.Error("the node stayed unreachable, but its Pod is still there")
		}
	})
}

func TestNodeIsDeletedAfterADayUnlessInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, nodes := numberedNodes(4)
		patient := readyPod("p", names[1])
		patient.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
		source := &object.Source{ObjectMeta: metav1.ObjectMeta{Name: "nodes." + names[2]}}
		m := startTerm(t, statetest.New(t, append(nodes, homeCluster(), patient, source)...), names...)
		defer m.end()
		for _, n := range names[:3] {
			m.alive[n] = false
		}
		m.advance(24*time.Hour - time.Minute)
		if n := state.Len[*corev1.Node](m.store.View()); n != 4 {
			t.Fatalf("%d nodes before the day is over, want 4", n)
		}
		m.advance(5 * time.Minute)
		if _, there := state.Get[*corev1.Node](m.store.View(), state.Key{Name: names[0]}); there {
			t.Error("an empty node that Git does not declare is still there")
		}
		for _, n := range names[1:] {
			m.node(n)
		}
	})
}

func TestHeartbeatsIgnoreOlderForwardedOnes(t *testing.T) {
	start := time.Unix(1000, 0)
	h := NewHeartbeats(start)
	if _, ok := h.Last("n1"); ok {
		t.Error("a node has a heartbeat time before its first heartbeat")
	}
	for _, at := range []time.Duration{5 * time.Second, 3 * time.Second} {
		h.RecordForwarded("n1", start.Add(at))
	}
	if at, ok := h.Last("n1"); !ok || at != start.Add(5*time.Second) {
		t.Errorf("last heartbeat at %v, want 5 s after the start", at)
	}
}
