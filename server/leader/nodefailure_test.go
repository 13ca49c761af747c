package leader

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/controllers/nodelifecycle"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/tier"
)

const (
	simNodes, simReplicas = 5, 7
	simEvictAfter         = 30 * time.Second
)

// nodeFailureSim is a cluster in virtual time whose nodes die and return. The controllers and the scheduler are real;
// runAgent simulates the agents.
type nodeFailureSim struct {
	t       *testing.T
	store   *state.Store
	beats   *nodelifecycle.Heartbeats
	names   []string
	dead    map[string]bool
	runs    map[string]map[types.UID]bool // by node
	healthy map[types.UID]string          // node of each Ready Pod, unless that node has died since
}

func simNode(name string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	n.Spec.PodCIDR = "10.244.0.0/24"
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	n.Status.Allocatable = corev1.ResourceList{
		corev1.ResourceCPU:    resource.MustParse("4"),
		corev1.ResourceMemory: resource.MustParse("8Gi"),
		corev1.ResourcePods:   resource.MustParse("110"),
	}
	return n
}

func simObjects() []object.Object {
	labels, replicas := map[string]string{"app": "web"}, int32(simReplicas)
	set := &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web"}}
	set.Spec.Replicas, set.Spec.Selector = &replicas, &metav1.LabelSelector{MatchLabels: labels}
	set.Spec.Template.Labels = labels
	set.Spec.Template.Spec.Containers = []corev1.Container{{Name: "app", Image: "hello:1.0"}}
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Spec.EvictAfter = &metav1.Duration{Duration: simEvictAfter}
	return []object.Object{set, cluster, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "default"}}}
}

// startNodeFailureSim starts the cluster; it runs until the test ends.
func startNodeFailureSim(t *testing.T) *nodeFailureSim {
	m := &nodeFailureSim{
		t:       t,
		beats:   nodelifecycle.NewHeartbeats(time.Now()),
		dead:    map[string]bool{},
		runs:    map[string]map[types.UID]bool{},
		healthy: map[types.UID]string{},
	}
	objects := simObjects()
	for i := range simNodes {
		m.names = append(m.names, fmt.Sprintf("n%d", i))
		m.runs[m.names[i]] = map[types.UID]bool{}
		objects = append(objects, simNode(m.names[i]))
	}
	m.store = statetest.New(t, objects...)
	metrics, log := NewMetrics(prometheus.NewRegistry()), slog.New(slog.DiscardHandler)
	ctx, cancel := context.WithCancel(context.Background())
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return sched.Run(ctx, m.store, nil, log, metrics.sched) })
	for _, c := range Controllers(m.beats) {
		g.Go(func() error { return c.Run(ctx, m.store, log, metrics.engine) })
	}
	t.Cleanup(func() { cancel(); _ = g.Wait() })
	return m
}

// advance lets time pass. The living nodes act every second, and check must hold each time.
func (m *nodeFailureSim) advance(d time.Duration) {
	for range d / time.Second {
		for _, name := range m.names {
			if !m.dead[name] {
				m.beats.Record(name, time.Now())
				statetest.Update(m.t, m.store, func(tx *state.Txn) { m.runAgent(tx, name) })
			}
		}
		time.Sleep(time.Second)
		synctest.Wait()
		m.check()
	}
}

// runAgent does what an agent does: it starts Pods that are bound to the node, and stops those that are terminating or
// deleted.
func (m *nodeFailureSim) runAgent(tx *state.Txn, name string) {
	known := map[types.UID]bool{}
	for _, pod := range slices.Collect(state.ListBy(tx, tables.PodsByNode, name)) {
		if pod.DeletionTimestamp != nil {
			tx.Delete(pod)
			continue
		}
		known[pod.UID], m.runs[name][pod.UID] = true, true
		if !podstatus.PodReady(pod) {
			changed := pod.DeepCopy()
			changed.Status.Phase = corev1.PodRunning
			changed.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
			tx.SetStatus(changed)
		}
	}
	maps.DeleteFunc(m.runs[name], func(uid types.UID, _ bool) bool { return !known[uid] })
}

func (m *nodeFailureSim) failNode(name string) {
	m.dead[name] = true
	maps.DeleteFunc(m.healthy, func(_ types.UID, node string) bool { return node == name })
}

// recoverNode registers a node again, with all Pods that it still runs.
func (m *nodeFailureSim) recoverNode(name string) {
	delete(m.dead, name)
	m.beats.Record(name, time.Now())
	statetest.Update(m.t, m.store, func(tx *state.Txn) {
		node, _ := state.Get[*corev1.Node](tx, state.Key{Name: name})
		changed := node.DeepCopy()
		changed.Status = simNode(name).Status
		tx.SetStatus(changed)
	})
}

// check verifies the invariants: there are no more Pods than desired, and no healthy one is removed (P5).
func (m *nodeFailureSim) check() {
	m.t.Helper()
	here, active := map[types.UID]bool{}, 0
	for pod := range state.List[*corev1.Pod](m.store.View(), "") {
		if pod.DeletionTimestamp == nil {
			active++
			here[pod.UID] = true
		}
		if pod.DeletionTimestamp == nil && podstatus.PodReady(pod) && !m.dead[pod.Spec.NodeName] {
			m.healthy[pod.UID] = pod.Spec.NodeName
		}
	}
	if active > simReplicas {
		m.t.Fatalf("%d Pods are not being deleted, want at most %d", active, simReplicas)
	}
	for uid, node := range m.healthy {
		if !here[uid] {
			m.t.Fatalf("Pod %s is deleted although node %s has not died", uid, node)
		}
	}
}

// checkConverged fails the test unless exactly the wanted Pods run, all on living nodes.
func (m *nodeFailureSim) checkConverged() {
	m.t.Helper()
	pods, running := 0, 0
	for pod := range state.List[*corev1.Pod](m.store.View(), "") {
		if !podstatus.PodReady(pod) || m.dead[pod.Spec.NodeName] {
			m.t.Errorf("Pod %s on node %s is ready: %t; the node is dead: %t", pod.Name, pod.Spec.NodeName,
				podstatus.PodReady(pod), m.dead[pod.Spec.NodeName])
		}
		pods++
	}
	for _, name := range m.names {
		if !m.dead[name] {
			running += len(m.runs[name])
		}
	}
	if pods != simReplicas || running != simReplicas {
		m.t.Errorf("there are %d Pods, and %d run on living nodes, want %d", pods, running, simReplicas)
	}
}

// Nodes die and return at random, but never half of them at the same time: then no Pod would be replaced, which other
// tests cover.
func TestReplicasSurviveNodeFailures(t *testing.T) {
	for seed := range tier.Size[uint64](3, 20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				m := startNodeFailureSim(t)
				m.advance(10 * time.Second)
				m.checkConverged()
				for range 12 {
					name := m.names[random.IntN(len(m.names))]
					switch {
					case m.dead[name]:
						m.recoverNode(name)
					case len(m.dead) < (simNodes-1)/2:
						m.failNode(name)
					}
					m.advance(time.Duration(random.IntN(90)) * time.Second)
				}
				m.advance(5 * time.Minute)
				m.checkConverged()
			})
		})
	}
}
