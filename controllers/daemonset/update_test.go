package daemonset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func onDelete(spec *appsv1.DaemonSetSpec) {
	spec.UpdateStrategy = appsv1.DaemonSetUpdateStrategy{Type: appsv1.OnDeleteDaemonSetStrategyType}
}

func TestDaemonSetUpdateStrategies(t *testing.T) {
	for name, tc := range map[string]struct {
		strategy func(*appsv1.DaemonSetSpec)
		want     []string
	}{
		"one at a time": {rolling("1", "0"), []string{
			"n1:1- n2:1 n3:1", "n1:2? n2:1 n3:1",
			"n1:2 n2:1- n3:1", "n1:2 n2:2? n3:1",
			"n1:2 n2:2 n3:1-", "n1:2 n2:2 n3:2?", "n1:2 n2:2 n3:2",
		}},
		"a percentage is rounded up": {rolling("50%", "0"), []string{
			"n1:1- n2:1- n3:1", "n1:2? n2:2? n3:1",
			"n1:2 n2:2 n3:1-", "n1:2 n2:2 n3:2?", "n1:2 n2:2 n3:2",
		}},
		"surge": {rolling("0", "2"), []string{
			"n1:1 n1:2? n2:1 n2:2? n3:1",
			"n1:1- n1:2 n2:1- n2:2 n3:1 n3:2?",
			"n1:2 n2:2 n3:1- n3:2", "n1:2 n2:2 n3:2",
		}},
		"on delete": {onDelete, []string{"n1:1 n2:1 n3:1"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, daemonSet(tc.strategy), nodes(3)...)
				c.commit(image("2"))
				if diff := cmp.Diff(tc.want, c.converge()); diff != "" {
					t.Errorf("stages (-want +got):\n%s", diff)
				}
				c.expectRevision(object.RevisionConverged, "")
			})
		})
	}
}

func TestDaemonSetOnDeleteReplacesDeletedAndStuckPods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, daemonSet(onDelete), nodes(2)...)
		c.commit(image(broken))
		c.update(func(tx *state.Txn) { tx.Delete(c.podOn("n1")) })
		c.expect("n1:broken? n2:1")
		c.commit(image("2"))
		c.expect("n1:broken? n2:1")
		c.advanceClock(object.ProgressDeadline)
		c.expect("n1:2 n2:1")
	})
}

func TestDaemonSetWaitsForMinReadySeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, daemonSet(func(spec *appsv1.DaemonSetSpec) { spec.MinReadySeconds = 30 }), nodes(2)...)
		c.advanceClock(30 * time.Second)
		c.commit(image("2"))
		c.expect("n1:2 n2:1")
		c.advanceClock(29 * time.Second)
		c.expect("n1:2 n2:1")
		c.advanceClock(time.Second)
		c.expect("n1:2 n2:2")
		c.expectRevision(object.RevisionActive, "1 of 2 updated Pods available")
		c.advanceClock(30 * time.Second)
		c.expectRevision(object.RevisionConverged, "")
	})
}

func TestDaemonSetRollsBackWithoutExtraRestarts(t *testing.T) {
	for stalled, strategy := range map[string]func(*appsv1.DaemonSetSpec){
		"n1:broken? n2:1":      rolling("1", "0"),
		"n1:1 n1:broken? n2:1": rolling("0", "1"),
	} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, daemonSet(strategy), nodes(2)...)
			untouched := c.podOn("n2").UID
			c.commit(image(broken))
			c.expect(stalled)
			c.advanceClock(object.ProgressDeadline - time.Second)
			c.expectRevision(object.RevisionActive, "DaemonSet default/logs")
			c.advanceClock(time.Second)
			c.expectRevision(object.RevisionFailed, "no progress for 10m")
			c.commit(image("1"))
			c.expect("n1:1 n2:1")
			c.expectRevision(object.RevisionConverged, "")
			if c.podOn("n2").UID != untouched {
				t.Error("the rollback restarted a Pod that had the right template")
			}
		})
	}
}

func TestDaemonSetSurgeWithHostPortConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, daemonSet(rolling("0", "1"), func(spec *appsv1.DaemonSetSpec) {
			spec.Template.Spec.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: 80, HostPort: 80}}
		}), nodes(2)...)
		c.commit(image("2"))
		c.expect("n1:1 n2:1 none:2?")
		c.expectRevision(object.RevisionActive, "free ports")
		c.commit(rolling("1", "0"))
		c.expect("n1:2 n2:2")
	})
}

// P6
func TestDaemonSetKeepsPodUntilImageIsPulled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, daemonSet(), nodes(2)...)
		for _, name := range []string{"n1", "n2"} {
			c.changeNode(name, func(node *corev1.Node) {
				pulls := corev1.NodeCondition{Type: object.PullCondition, Status: corev1.ConditionTrue}
				node.Status.Conditions = append(node.Status.Conditions, pulls)
			})
		}
		c.converge()
		pull := func(node *corev1.Node) {
			node.Status.Images = []corev1.ContainerImage{{Names: object.WantedImages(node)}}
		}
		c.commit(image("2"))
		c.expect("n1:1 n2:1")
		c.expectRevision(object.RevisionActive, "image 2 is not yet on node n1")
		c.changeNode("n2", pull)
		c.expect("n1:1 n2:2")
		c.changeNode("n1", pull)
		c.expect("n1:2 n2:2")
	})
}

func TestDaemonSetHistoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := func(spec *appsv1.DaemonSetSpec) { spec.RevisionHistoryLimit = new(int32(1)) }
		c := start(t, daemonSet(onDelete, limit), nodes(1)...)
		for _, next := range []string{"2", "3", "4", "3"} {
			c.commit(image(next))
			c.converge()
		}
		got := map[string]int64{}
		for revision := range state.List[*appsv1.ControllerRevision](c.store.View(), "") {
			template, err := object.RevisionTemplate(revision)
			if err != nil {
				t.Fatal(err)
			}
			got[template.Spec.Containers[0].Image] = revision.Revision
		}
		if diff := cmp.Diff(map[string]int64{"1": 1, "4": 4, "3": 5}, got); diff != "" {
			t.Errorf("revisions by image (-want +got):\n%s", diff)
		}
		// The API gives a Pod only the Secrets that this template names.
		if got := tables.TemplateOf(c.store.View(), c.set(), c.podOn("n1")).Spec.Containers[0].Image; got != "1" {
			t.Errorf("the Pod's template has the image %s, want 1", got)
		}
	})
}

// Commits arrive in the middle of rollouts, and nodes act in any order.
func TestDaemonSetRandomRolloutsStayWithinBounds(t *testing.T) {
	const size, budget = 5, 2
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			surges := seed%2 == 0
			strategy, least, most := rolling(fmt.Sprint(budget), "0"), size-budget, size
			if surges {
				strategy, least, most = rolling("0", fmt.Sprint(budget)), size, size+budget
			}
			c := start(t, daemonSet(strategy), nodes(size)...)
			for range 60 {
				if random.IntN(6) == 0 {
					c.commit(image([]string{"1", "2", "3", broken}[random.IntN(4)]))
				} else {
					c.stepOn(fmt.Sprint("n", 1+random.IntN(size)))
				}
				c.settle()
				serving := map[string]bool{}
				active := slices.DeleteFunc(c.pods(), func(pod *corev1.Pod) bool { return !podcontrol.Active(pod) })
				for _, pod := range active {
					if podstatus.PodReady(pod) {
						serving[pod.Spec.NodeName] = true
					}
				}
				if len(serving) < least || len(active) > most || !surges && len(c.pods()) > size {
					t.Fatalf("seed %d: out of bounds: %s", seed, c.podSummary())
				}
			}
			c.commit(image("2"))
			c.expect("n1:2 n2:2 n3:2 n4:2 n5:2")
		})
	}
}

// stepOn is like step for one node.
func (c *cluster) stepOn(node string) {
	for _, pod := range c.pods() {
		if pod.Spec.NodeName == node {
			c.advance(pod)
		}
	}
}

func TestDaemonSetUpdatesUnderPressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, daemonSet(), nodes(2)...)
		c.changeNode("n1", func(node *corev1.Node) {
			pressure := corev1.NodeCondition{Type: corev1.NodeDiskPressure, Status: corev1.ConditionTrue}
			node.Status.Conditions = append(node.Status.Conditions, pressure)
		})
		c.commit(image("2"))
		c.expect("n1:2 n2:2")
		c.expectRevision(object.RevisionConverged, "")
	})
}

func TestDaemonSetRaisedMinReadySecondsRespectsMaxUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, daemonSet(), nodes(3)...)
		c.commit(image("2"), func(spec *appsv1.DaemonSetSpec) { spec.MinReadySeconds = 120 })
		c.converge()
		c.expect("n1:1 n2:1 n3:1")
		c.advanceClock(121 * time.Second)
		c.expect("n1:2 n2:1 n3:1")
	})
}
