package sched

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// priorityPod returns a Pod with a priority that requests whole cores.
func priorityPod(name string, priority int32, cores int, options ...podOption) *corev1.Pod {
	p := aPod(name, append([]podOption{withRequests("cpu", fmt.Sprint(cores))}, options...)...)
	p.Spec.Priority = &priority
	return p
}

// readyOn makes a Pod ready on a node.
func readyOn(node string) podOption {
	return func(p *corev1.Pod) {
		p.Spec.NodeName = node
		p.Status.Phase = corev1.PodRunning
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	}
}

func daemon(p *corev1.Pod) {
	ownedBy("logs")(p)
	p.OwnerReferences[0].Kind = "DaemonSet"
}

func aBudget(app string, minAvailable int) *policyv1.PodDisruptionBudget {
	return &policyv1.PodDisruptionBudget{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: app, UID: "budget"},
		Spec: policyv1.PodDisruptionBudgetSpec{
			Selector:     selecting(app),
			MinAvailable: new(intstr.FromInt(minAvailable)),
		},
	}
}

func getPod(s *state.Store, name string) *corev1.Pod {
	p, _ := state.Get[*corev1.Pod](s.View(), state.Key{Namespace: "default", Name: name})
	return p
}

// waitIdle returns once the scheduler has nothing left to do.
func waitIdle() {
	time.Sleep(time.Second)
	synctest.Wait()
}

func remove(tx *state.Txn, p *corev1.Pod) { tx.Delete(p) }

func TestPreemptionChoosesCheapestVictims(t *testing.T) {
	a, b := readyOn("a"), readyOn("b")
	web := labelled("web")
	never := func(p *corev1.Pod) { p.Spec.PreemptionPolicy = new(corev1.PreemptNever) }
	declaration := &object.Source{ObjectMeta: metav1.ObjectMeta{Namespace: "default"}}
	declaration.Name = object.SourceName(object.KindFor[*corev1.Pod](), "x")
	declaration.Spec.Declared = []byte(`{"spec":{"nodeName":"a"}}`)
	for name, tc := range map[string]struct {
		have []object.Object // in addition to the nodes a and b, with four cores each
		want []string
	}{
		"the lowest priority": {
			cluster(
				priorityPod("x", 2, 4, a), priorityPod("y", 1, 2, b), priorityPod("z", 1, 2, b), priorityPod("p", 9, 4),
			),
			[]string{"y", "z"},
		},
		"the fewest victims": {
			cluster(
				priorityPod("x", 1, 2, a), priorityPod("y", 1, 2, a), priorityPod("z", 1, 4, b), priorityPod("p", 9, 4),
			),
			[]string{"z"},
		},
		"no more than necessary": {
			cluster(
				priorityPod("x", 1, 2, a), priorityPod("y", 2, 2, a), priorityPod("z", 9, 4, b), priorityPod("p", 9, 2),
			),
			[]string{"x"},
		},
		"nobody of equal priority": {
			cluster(priorityPod("x", 9, 4, a), priorityPod("y", 9, 4, b), priorityPod("p", 9, 1)),
			nil,
		},
		"nobody if it would not help": {cluster(priorityPod("x", 1, 4, a), priorityPod("p", 9, 5)), nil},
		"nobody with policy Never": {
			cluster(priorityPod("x", 1, 4, a), priorityPod("y", 1, 4, b), priorityPod("p", 9, 1, never)),
			nil,
		},
		"nobody if a Pod is stopping anyway": {
			cluster(priorityPod("x", 1, 4, a), priorityPod("y", 9, 4, b, terminating), priorityPod("p", 9, 4)),
			nil,
		},
		"each preemptor its own victim": {
			cluster(
				priorityPod("x", 1, 4, a), priorityPod("y", 2, 4, b), priorityPod("p", 9, 4), priorityPod("q", 9, 4),
			),
			[]string{"x", "y"},
		},
		"one victim for two preemptors": {
			cluster(
				priorityPod("x", 1, 4, a), priorityPod("y", 1, 4, b), priorityPod("p", 9, 2), priorityPod("q", 9, 2),
			),
			[]string{"x"},
		},
		"a higher priority to spare a budget": {
			cluster(
				aBudget("web", 1), priorityPod("x", 1, 4, a, web), priorityPod("y", 2, 4, b), priorityPod("p", 9, 4),
			),
			[]string{"y"},
		},
		"two preemptors share a budget": {
			cluster(
				aBudget("web", 1), priorityPod("x", 1, 4, a, web), priorityPod("y", 1, 4, b, web),
				priorityPod("p", 9, 4), priorityPod("q", 9, 4),
			),
			[]string{"x"},
		},
		"one large Pod if the budget forbids two small ones": {
			cluster(
				aBudget("web", 2), priorityPod(
					"x", 2, 2, a, web,
				), priorityPod("y", 1, 1, a, web), priorityPod("z", 1, 1, a, web),
				priorityPod("other", 9, 4, b), priorityPod("p", 9, 2),
			),
			[]string{"x"},
		},
		"the Pod that has the port": {
			cluster(
				priorityPod("x", 1, 1, a), priorityPod("y", 2, 1, a, usesHostPort("", 80)), priorityPod("z", 9, 4, b),
				priorityPod("p", 9, 1, usesHostPort("", 80)),
			),
			[]string{"y"},
		},
		"not a Pod whose manifest names its node": {
			cluster(declaration, priorityPod("x", 1, 4, a), priorityPod("y", 2, 4, b), priorityPod("p", 9, 4)),
			[]string{"y"},
		},
		"not a DaemonSet's Pod": {
			cluster(priorityPod("x", 1, 4, a, daemon), priorityPod("y", 2, 4, b), priorityPod("p", 9, 4)),
			[]string{"y"},
		},
		"only on the node that the Pod names": {
			cluster(priorityPod("x", 1, 4, a), priorityPod("y", 2, 4, b), priorityPod("p", 9, 4, onlyOn(nil, "b"))),
			[]string{"y"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := statetest.New(t, append(tc.have, aNode("a"), aNode("b"))...)
			statetest.Update(t, s, func(tx *state.Txn) { Bind(tx, time.Now()) })
			var got []string
			for p := range state.List[*corev1.Pod](s.View(), "") {
				if podstatus.PodCondition(p, corev1.DisruptionTarget).Status == corev1.ConditionTrue {
					got = append(got, p.Name)
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("victims (-want +got):\n%s", diff)
			}
			version := s.View().Version
			if statetest.Update(t, s, func(tx *state.Txn) { Bind(tx, time.Now()) }) != version {
				t.Error("a second pass wrote something")
			}
		})
	}
}

// Sparing the more important Pods first leads into too many dead ends here: all of them have to be evicted.
func TestPreemptionFindsVictimsAmongManyProtectedPods(t *testing.T) {
	have := cluster(aNode("a", allocatable("cpu", "40", "pods", "50")), aBudget("web", 19), priorityPod("p", 9, 21))
	for i := range 20 {
		have = append(have, priorityPod(fmt.Sprint("free", i), 2, 1, readyOn("a")))
		have = append(have, priorityPod(fmt.Sprint("web", i), 1, 1, readyOn("a"), labelled("web")))
	}
	statetest.Update(t, statetest.New(t, have...), func(tx *state.Txn) {
		if got := len(Bind(tx, time.Now()).Preempted); got != 21 {
			t.Errorf("%d Pods are preempted, want 21", got)
		}
	})
}

func TestPreemptionKeepsGracePeriodAndEmitsEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		low := priorityPod("low", 1, 4, readyOn("a"))
		low.Spec.TerminationGracePeriodSeconds = new(int64(77))
		s := startScheduler(t, aNode("a"), low, priorityPod("high", 9, 4))
		low = getPod(s, "low")
		if at := low.DeletionTimestamp; at == nil || time.Until(at.Time) != 77*time.Second {
			t.Errorf("the victim is deleted at %v, want in 77 s", at)
		}
		if c := podstatus.PodCondition(low, corev1.DisruptionTarget); c.Reason != "PreemptionByScheduler" {
			t.Errorf("DisruptionTarget = %+v", c)
		}
		if high := getPod(s, "high"); high.Spec.NodeName != "" || high.Status.NominatedNodeName != "a" {
			t.Errorf("node = %q, nominated = %q, want none and a", high.Spec.NodeName, high.Status.NominatedNodeName)
		}
		if got := events(s, "low"); got["Preempted: Preempted by pod high on node a"] != 1 {
			t.Errorf("events of the victim = %v", got)
		}
		if got := events(s, "high"); got["Preempting: Preempting pod low on node a"] != 1 {
			t.Errorf("events of the preemptor = %v", got)
		}
		changePod(t, s, "low", remove)
		waitIdle()
		if high := getPod(s, "high"); high.Spec.NodeName != "a" || high.Status.NominatedNodeName != "" {
			t.Errorf("node = %q, nominated = %q, want a and none", high.Spec.NodeName, high.Status.NominatedNodeName)
		}
	})
}

func TestNominationReservesResources(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startScheduler(t, aNode("a"), priorityPod("low", 1, 2, readyOn("a")), priorityPod("high", 5, 4))
		if got := createAndSchedule(t, s, priorityPod("equal", 5, 1)); got != "" {
			t.Errorf("a Pod of equal priority took the room on %q", got)
		}
		changePod(t, s, "high", remove)
		waitIdle()
		if got := nodeOf(s, "equal"); got != "a" {
			t.Errorf("node = %q after the nominated Pod was deleted, want a", got)
		}
	})
}

func TestNominationYieldsToHigherPriority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startScheduler(t, aNode("a"), priorityPod("low", 1, 2, readyOn("a")), priorityPod("high", 5, 4))
		if got := createAndSchedule(t, s, priorityPod("highest", 9, 1)); got != "a" {
			t.Errorf("node = %q, want a", got)
		}
		changePod(t, s, "low", remove)
		waitIdle()
		if got := getPod(s, "high").Status.NominatedNodeName; got != "" {
			t.Errorf("high is still nominated for %q, where it can never fit", got)
		}
	})
}

func TestPreemptionWaitsForABudget(t *testing.T) {
	const why = "0/1 nodes are available: 1 Insufficient cpu. Preemption would violate PodDisruptionBudget web."
	synctest.Test(t, func(t *testing.T) {
		low := priorityPod("low", 1, 4, readyOn("a"), labelled("web"))
		s := startScheduler(t, aNode("a"), aBudget("web", 1), low, priorityPod("high", 9, 4))
		waitIdle()
		if got := condition(t, s, "high").Message; got != why || getPod(s, "low").DeletionTimestamp != nil {
			t.Errorf("message = %q, and the victim is deleted at %v", got, getPod(s, "low").DeletionTimestamp)
		}
		statetest.Update(t, s, func(tx *state.Txn) {
			budget, _ := state.Get[*policyv1.PodDisruptionBudget](tx, state.Key{Namespace: "default", Name: "web"})
			tx.Delete(budget)
		})
		waitIdle()
		if getPod(s, "low").DeletionTimestamp == nil {
			t.Error("nothing was preempted after the budget was removed")
		}
	})
}

func TestPreemptionConflictsWithConcurrentEviction(t *testing.T) {
	web := labelled("web")
	s := statetest.New(t, aNode("a"), aBudget("web", 1), priorityPod("p", 9, 4),
		priorityPod("x", 1, 4, readyOn("a"), web), priorityPod("drained", 1, 4, readyOn("elsewhere"), web))
	statetest.Update(t, s, func(tx *state.Txn) {
		Bind(tx, time.Now())
		if getPod(s, "drained") != nil {
			changePod(t, s, "drained", remove)
		}
	})
	if getPod(s, "x").DeletionTimestamp != nil {
		t.Error("the budget's last Pod was preempted")
	}
}

func TestForecastDefersPreemption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := priorityPod("p", 9, 4)
		s := startWithForecast(t, Forecast{Bindings: []Binding{{p, "b"}}},
			aNode("a"), aNode("b"), priorityPod("x", 1, 4, readyOn("a")), priorityPod("doomed", 2, 4, readyOn("b")))
		createAndSchedule(t, s, p)
		changePod(t, s, "doomed", remove)
		waitIdle()
		if nodeOf(s, "p") != "b" || getPod(s, "x").DeletionTimestamp != nil {
			t.Errorf("p has node %q, and x is deleted at %v", nodeOf(s, "p"), getPod(s, "x").DeletionTimestamp)
		}
	})
}
