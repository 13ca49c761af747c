package nodelifecycle

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestEvictionPauseThreshold(t *testing.T) {
	for all, lost := range map[int]struct{ few, tooMany int }{ // the highest and the lowest number
		1:    {few: 0, tooMany: 1},
		2:    {few: 1, tooMany: 2},
		3:    {few: 2, tooMany: 3},
		4:    {few: 2, tooMany: 3},
		6:    {few: 2, tooMany: 3},
		7:    {few: 3, tooMany: 4},
		1000: {few: 499, tooMany: 500},
	} {
		if exceedsUnhealthyThreshold(lost.few, all) {
			t.Errorf("%d of %d nodes are too many", lost.few, all)
		}
		if !exceedsUnhealthyThreshold(lost.tooMany, all) {
			t.Errorf("%d of %d nodes are not too many", lost.tooMany, all)
		}
	}
	if exceedsUnhealthyThreshold(0, 0) {
		t.Error("a cluster without nodes has lost too many")
	}
}

// Thousands of nodes may become unreachable within a second, and each asks for the count.
func TestUnreachableNodeCountIsCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent, empty := statetest.New(t, joined("n1"), readyPod("p1", "n1")), statetest.New(t)
		l := &lifecycle{heartbeats: NewHeartbeats(time.Now())}
		now := time.Now()
		if !l.tooManyUnreachable(silent.View(), now) {
			t.Fatal("the only node is unreachable, but that is not too many")
		}
		if !l.tooManyUnreachable(empty.View(), now.Add(disruptionCacheTTL-1)) {
			t.Error("counted again within a second")
		}
		if l.tooManyUnreachable(empty.View(), now.Add(disruptionCacheTTL)) {
			t.Error("not counted again after a second")
		}
	})
}

func TestEvictionUsesEarliestTaintDeadline(t *testing.T) {
	at := metav1.NewTime(time.Unix(1000, 0))
	taint := func(key string) corev1.Taint {
		return corev1.Taint{Key: key, Effect: corev1.TaintEffectNoExecute, TimeAdded: &at}
	}
	tolerates := func(key string, seconds *int64) corev1.Toleration {
		return corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, TolerationSeconds: seconds}
	}
	lost := taint(corev1.TaintNodeUnreachable)
	drained := taint("repair")
	onlyScheduling := corev1.Taint{Key: "repair", Effect: corev1.TaintEffectNoSchedule, TimeAdded: &at}
	for name, tc := range map[string]struct {
		taints    []corev1.Taint
		tolerates []corev1.Toleration
		want      time.Duration // after the taint; negative: never
	}{
		"no taint": {
			want: -1,
		},
		"only NoSchedule": {
			taints: []corev1.Taint{onlyScheduling},
			want:   -1,
		},
		"lost": {
			taints: []corev1.Taint{lost},
			want:   time.Minute,
		},
		"lost, tolerated for 7 s": {
			taints:    []corev1.Taint{lost},
			tolerates: []corev1.Toleration{tolerates(corev1.TaintNodeUnreachable, new(int64(7)))},
			want:      7 * time.Second,
		},
		"lost, tolerated for longer than a Duration can hold": {
			taints:    []corev1.Taint{lost},
			tolerates: []corev1.Toleration{tolerates(corev1.TaintNodeUnreachable, new(int64(9_999_999_999)))},
			want:      math.MaxInt32 * time.Second,
		},
		"lost, tolerated forever": {
			taints:    []corev1.Taint{lost},
			tolerates: []corev1.Toleration{tolerates("", nil)},
			want:      -1,
		},
		"drained": {
			taints: []corev1.Taint{drained},
			want:   0,
		},
		"drained, tolerated for 7 s": {
			taints:    []corev1.Taint{drained},
			tolerates: []corev1.Toleration{tolerates("repair", new(int64(7)))},
			want:      7 * time.Second,
		},
		"drained, tolerated for less than nothing": {
			taints:    []corev1.Taint{drained},
			tolerates: []corev1.Toleration{tolerates("repair", new(int64(-7)))},
			want:      0,
		},
		"lost and drained": {
			taints:    []corev1.Taint{lost, drained},
			tolerates: []corev1.Toleration{tolerates("repair", new(int64(7)))},
			want:      7 * time.Second,
		},
		"drained and lost": {
			taints:    []corev1.Taint{drained, lost},
			tolerates: []corev1.Toleration{tolerates("repair", new(int64(7)))},
			want:      7 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{Spec: corev1.PodSpec{Tolerations: tc.tolerates}}
			end, _, leaves := evictionDeadline(pod, tc.taints, time.Minute)
			if leaves != (tc.want >= 0) || leaves && end.Sub(at.Time) != tc.want {
				t.Errorf("leaves: %t, %v after the taint; want %v", leaves, end.Sub(at.Time), tc.want)
			}
		})
	}
}

// If a Pod's spec names a NotReady node, its owner replaces it each time it is evicted. Each replacement must get the
// full toleration time, or the controllers would spin.
func TestEvictionDeadlineStartsAtPodCreation(t *testing.T) {
	tainted := metav1.NewTime(time.Unix(1000, 0))
	pod := readyPod("late", "n1")
	pod.CreationTimestamp = metav1.NewTime(tainted.Add(time.Hour))
	at, _, leaves := evictionDeadline(pod, []corev1.Taint{{
		Key:       corev1.TaintNodeUnreachable,
		Effect:    corev1.TaintEffectNoExecute,
		TimeAdded: &tainted,
	}}, time.Minute)
	if stayed := at.Sub(pod.CreationTimestamp.Time); !leaves || stayed != time.Minute {
		t.Errorf("it leaves after %v, want 1m0s", stayed)
	}
}

func TestSingleNodeThatIsDownIsNotReportedAsPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startTerm(t, statetest.New(t, joined("n1"), readyPod("p1", "n1"), homeCluster()), "n1")
		defer m.end()
		m.alive["n1"] = false
		m.advance(15 * time.Minute)
		if m.pods() != 1 {
			t.Error("the Pod was evicted")
		}
		for e := range state.List[*corev1.Event](m.store.View(), "") {
			if e.Reason == reasonPaused {
				t.Errorf("there is an Event: %s", e.Message)
			}
		}
	})
}

func TestEvictionPausesWhileHalfOfNodesAreUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 400
		m := startLargeCluster(t, n)
		defer m.end()
		for i := range n / 2 {
			m.alive[fmt.Sprintf("n%04d", i)] = false
		}
		m.advance(15 * time.Minute) // three times what each Pod may stay
		if m.pods() != n {
			t.Fatalf("%d Pods left of %d", m.pods(), n)
		}
		if c := paused(m.store); c == nil || c.Status != metav1.ConditionTrue {
			t.Errorf("the Cluster's condition is %+v", c)
		}
		for i := range n/2 - 10 {
			m.register(fmt.Sprintf("n%04d", i))
		}
		m.advance(50 * time.Second)
		if m.pods() != n {
			t.Errorf("%d Pods: some left before the other nodes had the time to come back", m.pods())
		}
		m.advance(20 * time.Second)
		if m.pods() != n-10 {
			t.Errorf("%d Pods, want %d: those of ten nodes evicted", m.pods(), n-10)
		}
	})
}

// A node that has just joined is not Ready for a moment. Without Pods, it is no reason to pause evictions.
func TestEvictionPauseIgnoresEmptyNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fresh := joined("fresh")
		fresh.Status.Conditions[0].Status = corev1.ConditionFalse
		m := startTerm(t, statetest.New(t, homeCluster(), fresh), "fresh")
		defer m.end()
		m.advance(5 * time.Second)
		if c := paused(m.store); c != nil {
			t.Errorf("a node without Pods paused evictions: %+v", c)
		}
	})
}

func TestEvictionOfFivePercentTakesTenSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 1000
		m := startLargeCluster(t, n)
		defer m.end()
		for i := range n / 20 {
			m.alive[fmt.Sprintf("n%04d", i)] = false
		}
		m.advance(monitorGracePeriod + 300*time.Second - time.Second)
		if m.pods() != n {
			t.Fatalf("%d Pods: some left early", m.pods())
		}
		m.advance(10 * time.Second)
		if want := n - n/20; m.pods() != want {
			t.Errorf("%d Pods, want %d", m.pods(), want)
		}
	})
}

// However long the term has lasted, evictions begin on a hundredth of all nodes a second.
func TestEvictionIsRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, gone = 200, 40
		m := startLargeCluster(t, n)
		defer m.end()
		m.advance(time.Hour)
		for i := range gone {
			m.alive[fmt.Sprintf("n%04d", i)] = false
		}
		m.advance(monitorGracePeriod + 300*time.Second - time.Second)
		if m.pods() != n {
			t.Fatalf("%d Pods: some left early", m.pods())
		}
		for last := n; last > n-gone; last = m.pods() {
			if m.advance(time.Second); m.pods() < last-3 { // two, and one more at the edge of the second
				t.Fatalf("%d Pods left within a second", last-m.pods())
			}
		}
	})
}

func startLargeCluster(t *testing.T, n int) *term {
	names, objects := numberedNodes(n)
	for i, name := range names {
		objects = append(objects, readyPod(fmt.Sprint("p", i), name))
	}
	return startTerm(t, statetest.New(t, append(objects, homeCluster())...), names...)
}

func paused(s *state.Store) *metav1.Condition {
	cluster, _ := state.Get[*object.Cluster](s.View(), state.Key{Name: "home"})
	return apimeta.FindStatusCondition(cluster.Status.Conditions, object.EvictionsPaused)
}

// The agent is still reachable, so it must stop the Pods. The cluster's setting decides when.
func TestEvictionTerminatesPodsOfNotReadyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, objects := numberedNodes(3)
		cluster := homeCluster()
		cluster.Spec.EvictAfter = &metav1.Duration{Duration: 10 * time.Second}
		m := startTerm(t, statetest.New(t, append(objects, cluster, readyPod("p", names[0]))...), names...)
		defer m.end()
		m.advance(time.Minute)
		statetest.Update(t, m.store, func(tx *state.Txn) {
			node := m.node(names[0]).DeepCopy()
			node.Status.Conditions[0].Status = corev1.ConditionFalse
			tx.SetStatus(node)
		})
		m.advance(9 * time.Second)
		if len(terminating(m.store)) != 0 {
			t.Error("the Pod was evicted too early")
		}
		m.advance(2 * time.Second)
		if len(terminating(m.store)) != 1 {
			t.Error("the Pod is not terminating")
		}
	})
}

func TestEvictionContinuesAfterBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, objects := numberedNodes(3)
		for i := range 2*burst + 1 {
			objects = append(objects, readyPod(fmt.Sprint("p", i), names[0]))
		}
		m := startTerm(t, statetest.New(t, append(objects, homeCluster())...), names...)
		defer m.end()
		m.alive[names[0]] = false
		m.advance(monitorGracePeriod + 301*time.Second)
		if m.pods() != 0 {
			t.Errorf("%d Pods are left", m.pods())
		}
	})
}

// drainedReplicaSet returns the Pods of a ReplicaSet on a node that Git drains, and a budget that keeps two of them.
func drainedReplicaSet(replicas int32) []object.Object {
	app := map[string]string{"app": "web"}
	web := metav1.ObjectMeta{Namespace: "default", Name: "web", UID: "rs"}
	rs := &appsv1.ReplicaSet{ObjectMeta: web, Spec: appsv1.ReplicaSetSpec{Replicas: &replicas}}
	budget := &policyv1.PodDisruptionBudget{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web"},
		Spec: policyv1.PodDisruptionBudgetSpec{
			MinAvailable: new(intstr.FromInt32(2)),
			Selector:     &metav1.LabelSelector{MatchLabels: app},
		},
	}
	node := joined("n0000")
	node.Spec.Taints = []corev1.Taint{{Key: "repair", Effect: corev1.TaintEffectNoExecute}}
	objects := []object.Object{homeCluster(), node, rs, budget}
	owner := metav1.NewControllerRef(rs, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))
	for i := range replicas {
		pod := readyPod(fmt.Sprint("web-", i), "n0000")
		pod.Labels = app
		pod.OwnerReferences = []metav1.OwnerReference{*owner}
		objects = append(objects, pod)
	}
	return objects
}

func terminating(s *state.Store) (pods []*corev1.Pod) {
	for pod := range state.List[*corev1.Pod](s.View(), "") {
		if pod.DeletionTimestamp != nil {
			pods = append(pods, pod)
		}
	}
	return pods
}

func TestDrainRespectsDisruptionBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startTerm(t, statetest.New(t, drainedReplicaSet(5)...), "n0000")
		defer m.end()
		m.advance(time.Minute)
		evicted := terminating(m.store)
		if len(evicted) != 3 {
			t.Fatalf("%d of 5 Pods are evicted although 2 must stay", len(evicted))
		}
		if c := evicted[0].Status.Conditions; c[len(c)-1].Type != corev1.DisruptionTarget {
			t.Errorf("conditions %+v", c)
		}
		const want = "Cannot evict 2 Pods without violating a PodDisruptionBudget: web-3 (web), web-4 (web)"
		if got := drainEvents(m.store); len(got) != 1 || got[want] != 1 {
			t.Errorf("Events of the node are %v, want one: %s", got, want)
		}
		for range 60 { // Other nodes change, but Events about the wait come once a minute at most.
			m.advance(time.Second)
			statetest.Put(t, m.store, &corev1.Node{ObjectMeta: metav1.ObjectMeta{GenerateName: "new-"}})
		}
		m.advance(0)
		if got := drainEvents(m.store); got[want] != 2 {
			t.Errorf("after another minute they are %v, want the same twice", got)
		}
	})
}

// drainEvents returns how often each Event about a waiting drain was counted.
func drainEvents(s *state.Store) map[string]int32 {
	found := map[string]int32{}
	for e := range state.List[*corev1.Event](s.View(), "") {
		if e.Reason == reasonDrainBlocked && e.InvolvedObject.Name == "n0000" {
			found[e.Message] = e.Count
		}
	}
	return found
}

// Pods terminate and are replaced at random. A drain never leaves fewer than the budget requires.
func TestDrainRespectsDisruptionBudgetUnderChurn(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			m := startTerm(t, statetest.New(t, drainedReplicaSet(5)...), "n0000")
			defer m.end()
			next := 5
			for range 30 {
				m.advance(time.Duration(random.IntN(15)) * time.Second)
				statetest.Update(t, m.store, func(tx *state.Txn) { next = replaceOne(tx, terminating(m.store), next) })
				synctest.Wait()
				if left := healthy(m.store); left < 2 {
					t.Fatalf("seed %d: %d Pods left", seed, left)
				}
			}
			if n := len(terminating(m.store)); n+healthy(m.store) < 5 {
				t.Errorf("seed %d: %d Pods evicted and %d healthy", seed, n, healthy(m.store))
			}
		})
	}
}

// replaceOne deletes one of the terminating Pods, as its node does, and creates another elsewhere, as its ReplicaSet
// does. next numbers the new Pods.
func replaceOne(tx *state.Txn, terminating []*corev1.Pod, next int) int {
	if len(terminating) == 0 {
		return next
	}
	pod := terminating[0].DeepCopy()
	tx.Delete(pod)
	fresh := readyPod(fmt.Sprint("web-", next), "elsewhere")
	fresh.Labels = pod.Labels
	fresh.OwnerReferences = pod.OwnerReferences
	fresh.UID = types.UID(fmt.Sprint("u", next))
	tx.Create(fresh)
	return next + 1
}

func healthy(s *state.Store) (n int) {
	for pod := range state.List[*corev1.Pod](s.View(), "") {
		if pod.DeletionTimestamp == nil {
			n++
		}
	}
	return n
}
