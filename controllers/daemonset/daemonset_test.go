package daemonset

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestDaemonSetRunsOnePodPerNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, daemonSet(), append(nodes(2), &corev1.Node{ObjectMeta: nodeOf("declared").ObjectMeta})...)
		c.expect("n1:1 n2:1")
		c.expectRevision(object.RevisionConverged, "")
		got := c.set().Status
		got.Conditions = nil
		want := appsv1.DaemonSetStatus{
			ObservedGeneration:     1,
			DesiredNumberScheduled: 2,
			CurrentNumberScheduled: 2,
			UpdatedNumberScheduled: 2,
			NumberReady:            2,
			NumberAvailable:        2,
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("status (-want +got):\n%s", diff)
		}

		statetest.Put(t, c.store, nodeOf("n3"))
		c.update(func(tx *state.Txn) {
			n1, _ := state.Get[*corev1.Node](tx, state.Key{Name: "n1"})
			tx.Delete(n1)
			tx.Delete(c.podOn("n2"))
		})
		c.expect("n2:1 n3:1")

		c.update(func(tx *state.Txn) { tx.Delete(c.set()) })
		c.expect("")
		if n := state.Len[*appsv1.ControllerRevision](c.store.View()); n != 0 {
			t.Errorf("%d ControllerRevisions outlive the DaemonSet", n)
		}
	})
}

func TestDaemonSetFollowsNodeLabels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		selects := func(color string) func(*appsv1.DaemonSetSpec) {
			labels := map[string]string{"color": color}
			return func(spec *appsv1.DaemonSetSpec) { spec.Template.Spec.NodeSelector = labels }
		}
		c := start(t, daemonSet(selects("blue")), nodes(2)...)
		c.expect("")
		c.changeNode("n2", func(node *corev1.Node) { node.Labels = map[string]string{"color": "blue"} })
		c.expect("n2:1")
		c.changeNode("n2", func(node *corev1.Node) { node.Labels["color"] = "green" })
		c.expect("")
		c.commit(selects("green"))
		c.expect("n2:1")
	})
}

func TestDaemonSetPodWaitsForCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full := nodeOf("full")
		full.Status.Allocatable[corev1.ResourcePods] = resource.MustParse("0")
		c := start(t, daemonSet(), nodeOf("n1"), full)
		c.expect("n1:1 none:1?")
		c.expectRevision(object.RevisionActive, "Too many pods")
		c.changeNode("full", readiness(corev1.ConditionFalse))
		c.expect("n1:1")
	})
}

func TestDaemonSetSurvivesCordonAndTaintButNotDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cordoned := nodeOf("n3")
		cordoned.Spec.Unschedulable = true
		c := start(t, daemonSet(), append(nodes(2), cordoned)...)
		c.changeNode("n1", taint(corev1.TaintEffectNoSchedule))
		c.changeNode("n2", taint(corev1.TaintEffectNoExecute))
		c.expect("n1:1 n3:1")
		if got := c.set().Status; got.DesiredNumberScheduled != 1 || got.NumberMisscheduled != 1 {
			t.Errorf("status = %+v, want one desired and one misscheduled Pod", got)
		}
		c.commit(image(broken))
		c.expect("n1:1 n3:broken?")
		c.commit(image("2")) // n1 cannot get the new version, and does not keep the old one forever.
		c.expect("n3:2")
		c.changeNode("n2", func(node *corev1.Node) { node.Spec.Taints = nil })
		c.expect("n2:2 n3:2")
	})
}

func TestDaemonSetRolloutSkipsUnreachableNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tolerant := func(spec *appsv1.DaemonSetSpec) {
			spec.Template.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
		}
		for _, set := range []*appsv1.DaemonSet{daemonSet(), daemonSet(tolerant)} {
			c := start(t, set, nodes(3)...)
			c.changeNode("n1", readiness(corev1.ConditionUnknown))
			c.commit(image("2"))
			c.expect("n1:1 n2:2 n3:2")
			c.expectRevision(object.RevisionActive, "node n1 is not Ready")
			c.advanceClock(notReadyGracePeriod)
			c.expectRevision(object.RevisionConverged, "")
			c.advanceClock(time.Hour)
			c.expect("n1:1 n2:2 n3:2")
			why := object.DaemonSetCondition(c.set(), object.DaemonSetProgressing).Message
			if !strings.Contains(why, "n1") {
				t.Errorf("the DaemonSet's message is %q, want it to name the node", why)
			}
			c.changeNode("n1", readiness(corev1.ConditionTrue))
			c.expect("n1:2 n2:2 n3:2")
		}
	})
}

func TestDaemonSetReplacesFailedPodsWithBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, daemonSet(), nodes(1)...)
		fail := func() {
			pod := c.podOn("n1").DeepCopy()
			pod.Status = corev1.PodStatus{Phase: corev1.PodFailed, Message: "evicted"}
			c.update(func(tx *state.Txn) { tx.SetStatus(pod) })
		}
		for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900} {
			fail()
			c.commit()
			c.advanceClock(seconds*time.Second - time.Second/2)
			c.expect("n1:1?")
			c.expectRevision(object.RevisionActive, "on node n1: evicted")
			c.advanceClock(time.Second / 2)
			c.expect("n1:1")
		}
		c.advanceClock(backoffReset)
		fail()
		c.expect("n1:1")
		if got := c.podOn("n1").Annotations[failuresAnnotation]; got != "1" {
			t.Errorf("%s failures are counted after a long run, want 1", got)
		}
		fail()
		c.commit(image("2")) // A new template does not wait.
		c.expect("n1:2")

		reasons := map[string]bool{}
		for e := range state.List[*corev1.Event](c.store.View(), "") {
			if e.InvolvedObject.Kind == "DaemonSet" {
				reasons[e.Reason] = true
			}
		}
		want := map[string]bool{"FailedDaemonPod": true, "SuccessfulCreate": true, "SuccessfulDelete": true}
		if diff := cmp.Diff(want, reasons); diff != "" {
			t.Errorf("Events (-want +got):\n%s", diff)
		}
	})
}

// P4
func TestDaemonSetAdoptsPodsAfterRebuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := start(t, daemonSet(), nodes(3)...)
		first.commit(image("2"))
		first.converge()
		reported := func(node string) object.Object {
			pod := first.podOn(node).DeepCopy()
			pod.OwnerReferences, pod.ResourceVersion = nil, ""
			return pod
		}
		twin := reported("n1").(*corev1.Pod)
		twin.Name, twin.UID, twin.Status.Conditions = "twin", "twin", nil
		rebuilt := start(t, daemonSet(image("2")), append(nodes(2), twin, reported("n1"), reported("n2"))...)
		statetest.Put(t, rebuilt.store, nodeOf("n3"), reported("n3")) // It comes back late.
		rebuilt.expect("n1:2 n2:2 n3:2")
		rebuilt.expectRevision(object.RevisionConverged, "")
		for _, node := range []string{"n1", "n2", "n3"} {
			if rebuilt.podOn(node).UID != first.podOn(node).UID {
				t.Errorf("the Pod on %s was replaced", node)
			}
		}
	})
}

func TestDaemonSetStartsInBursts(t *testing.T) {
	store := statetest.New(t, append(declared(daemonSet()), nodes(podcontrol.Burst+1)...)...)
	for _, want := range []int{podcontrol.Burst, podcontrol.Burst + 1} {
		var again time.Duration
		statetest.Update(t, store, func(tx *state.Txn) { again, _ = reconcile(tx, key, time.Now(), nil) })
		got := state.Len[*corev1.Pod](store.View())
		if got != want || (again == engine.Soon) != (want == podcontrol.Burst) {
			t.Errorf("%d Pods and the next reconcile in %s, want %d Pods", got, again, want)
		}
	}
}

// BenchmarkDaemonSet measures binding the Pods of a new DaemonSet, and one reconcile that has nothing to do.
func BenchmarkDaemonSet(b *testing.B) {
	const size = 5000
	store := statetest.New(b, append(declared(daemonSet()), nodes(size)...)...)
	if err := engine.RunUntilIdle(b.Context(), store, []engine.Controller{Controller(nil)}, time.Now()); err != nil {
		b.Fatal(err)
	}
	b.Run(fmt.Sprint("bind ", size), func(b *testing.B) {
		for b.Loop() {
			discard := errors.New("leave the Pods unbound for the next round")
			_, err := store.Update(b.Context(), func(tx *state.Txn) error {
				if bound := sched.Bind(tx, time.Now()).Bound; bound != size {
					return fmt.Errorf("%d Pods bound", bound)
				}
				return discard
			})
			if !errors.Is(err, discard) {
				b.Fatal(err)
			}
		}
	})
	b.Run(fmt.Sprint("reconcile ", size), func(b *testing.B) {
		for b.Loop() {
			statetest.Update(b, store, func(tx *state.Txn) {
				if _, err := reconcile(tx, key, time.Now(), nil); err != nil {
					b.Fatal(err)
				}
			})
		}
	})
}
