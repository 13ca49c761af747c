package daemonset

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/garbagecollector"
	"github.com/mainstay-cluster/mainstay/controllers/nodelifecycle"
	"github.com/mainstay-cluster/mainstay/controllers/prepull"
	"github.com/mainstay-cluster/mainstay/controllers/revision"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// broken is an image whose Pods never become Ready.
const broken = "broken"

var key = state.Key{Namespace: "default", Name: "logs"}

// cluster runs the real controllers and scheduler around one DaemonSet. The test plays the nodes. It must run under
// synctest, so that the store's clock is the test's.
type cluster struct {
	t       *testing.T
	store   *state.Store
	settler *engine.SerialRunner
}

func nodeOf(name string) *corev1.Node {
	return &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Status: corev1.NodeStatus{
			Conditions:  []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
			Allocatable: corev1.ResourceList{corev1.ResourcePods: resource.MustParse("10")},
		},
	}
}

// nodes returns the Ready nodes n1, n2 and so on.
func nodes(n int) (all []object.Object) {
	for i := range n {
		all = append(all, nodeOf(fmt.Sprint("n", i+1)))
	}
	return all
}

// daemonSet returns a DaemonSet of the image "1".
func daemonSet(changes ...func(*appsv1.DaemonSetSpec)) *appsv1.DaemonSet {
	labels := map[string]string{"app": "logs"}
	set := &appsv1.DaemonSet{
		ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name},
		Spec: appsv1.DaemonSetSpec{
			Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: "1"}}},
			},
		},
	}
	for _, change := range changes {
		change(&set.Spec)
	}
	return set
}

func image(name string) func(*appsv1.DaemonSetSpec) {
	return func(spec *appsv1.DaemonSetSpec) { spec.Template.Spec.Containers[0].Image = name }
}

func rolling(unavailable, surge string) func(*appsv1.DaemonSetSpec) {
	return func(spec *appsv1.DaemonSetSpec) {
		spec.UpdateStrategy.RollingUpdate = &appsv1.RollingUpdateDaemonSet{
			MaxUnavailable: new(intstr.Parse(unavailable)),
			MaxSurge:       new(intstr.Parse(surge)),
		}
	}
}

// declared returns what a store holds after a commit that declares set.
func declared(set *appsv1.DaemonSet) []object.Object {
	source := object.SourceName(object.KindOf(set), set.Name)
	return []object.Object{
		&object.Cluster{
			ObjectMeta: metav1.ObjectMeta{Name: "c"},
			Status:     object.ClusterStatus{Level: object.Level, Revision: "head"},
		},
		&object.Revision{
			ObjectMeta: metav1.ObjectMeta{Name: "head"},
			Status:     object.RevisionStatus{Phase: object.RevisionActive},
		},
		&object.Source{
			ObjectMeta: metav1.ObjectMeta{Namespace: set.Namespace, Name: source},
			Spec:       object.SourceSpec{APIVersion: "apps/v1", Kind: "DaemonSet", Name: set.Name},
		},
		set,
	}
}

// start returns a cluster that is idle.
func start(t *testing.T, set *appsv1.DaemonSet, others ...object.Object) *cluster {
	c := &cluster{t: t, store: statetest.New(t, append(declared(set), others...)...)}
	c.settler = engine.NewSerialRunner(c.store, slices.Concat(
		[]engine.Controller{Controller(sched.PlaceSuccessors), prepull.Controller(), revision.Controller(nil)},
		nodelifecycle.Controllers(nil, sched.PlaceSuccessors),
		garbagecollector.Controllers(),
	))
	c.converge()
	return c
}

// settle runs controllers and scheduler until they wait for the nodes.
func (c *cluster) settle() {
	c.t.Helper()
	for before := state.Version(0); before != c.store.View().Version; {
		before = c.store.View().Version
		if err := c.settler.RunUntilIdle(c.t.Context(), time.Now()); err != nil {
			c.t.Fatal(err)
		}
		c.update(func(tx *state.Txn) { sched.Bind(tx, time.Now()) })
	}
}

// step lets each Ready node start and stop its Pods. It reports whether there was anything to do.
func (c *cluster) step() bool {
	before := c.store.View().Version
	for _, pod := range c.pods() {
		c.advance(pod)
	}
	return c.store.View().Version != before
}

func (c *cluster) advance(pod *corev1.Pod) {
	c.update(func(tx *state.Txn) {
		node, ok := state.Get[*corev1.Node](tx, state.Key{Name: pod.Spec.NodeName})
		switch {
		case !ok || !object.NodeReady(node):
		case pod.DeletionTimestamp != nil:
			tx.Delete(pod)
		case !podstatus.PodReady(pod) && !podstatus.PodFinished(pod) && pod.Spec.Containers[0].Image != broken:
			ready := pod.DeepCopy()
			ready.Status.Phase = corev1.PodRunning
			ready.Status.Conditions = []corev1.PodCondition{{
				Type:               corev1.PodReady,
				Status:             corev1.ConditionTrue,
				LastTransitionTime: metav1.Now(),
			}}
			tx.SetStatus(ready)
		}
	})
}

// converge runs everything until nothing changes. It returns the Pods as they were whenever it was the nodes' turn.
func (c *cluster) converge() (stages []string) {
	c.t.Helper()
	for range 100 {
		c.settle()
		stages = append(stages, c.podSummary())
		if !c.step() {
			return stages
		}
	}
	c.t.Fatalf("never becomes idle: %s", c.podSummary())
	return nil
}

// advanceClock advances the virtual clock, and runs what is due.
func (c *cluster) advanceClock(d time.Duration) {
	time.Sleep(d)
	c.converge()
}

func (c *cluster) update(fn func(*state.Txn)) { statetest.Update(c.t, c.store, fn) }

// commit changes the DaemonSet, and makes the revision active again.
func (c *cluster) commit(changes ...func(*appsv1.DaemonSetSpec)) {
	c.update(func(tx *state.Txn) {
		set := c.set().DeepCopy()
		for _, change := range changes {
			change(&set.Spec)
		}
		tx.Update(set)
		head, _ := state.Get[*object.Revision](tx, state.Key{Name: "head"})
		head = head.DeepCopy()
		head.Status = object.RevisionStatus{Phase: object.RevisionActive}
		tx.SetStatus(head)
	})
}

func (c *cluster) changeNode(name string, change func(*corev1.Node)) {
	c.update(func(tx *state.Txn) {
		node, _ := state.Get[*corev1.Node](tx, state.Key{Name: name})
		node = node.DeepCopy()
		change(node)
		tx.Update(node)
		tx.SetStatus(node)
	})
}

func readiness(status corev1.ConditionStatus) func(*corev1.Node) {
	return func(node *corev1.Node) {
		node.Status.Conditions[0].Status = status
		node.Status.Conditions[0].LastTransitionTime = metav1.Now()
	}
}

func taint(effect corev1.TaintEffect) func(*corev1.Node) {
	return func(node *corev1.Node) { node.Spec.Taints = []corev1.Taint{{Key: "repair", Effect: effect}} }
}

func (c *cluster) set() *appsv1.DaemonSet {
	set, _ := state.Get[*appsv1.DaemonSet](c.store.View(), key)
	return set
}

func (c *cluster) pods() []*corev1.Pod {
	return slices.Collect(state.List[*corev1.Pod](c.store.View(), ""))
}

// podOn returns the only Pod of a node.
func (c *cluster) podOn(node string) *corev1.Pod {
	c.t.Helper()
	found := slices.DeleteFunc(c.pods(), func(pod *corev1.Pod) bool { return pod.Spec.NodeName != node })
	if len(found) != 1 {
		c.t.Fatalf("%d Pods on %s: %s", len(found), node, c.podSummary())
	}
	return found[0]
}

// podSummary lists the Pods as node:image. A suffix of - marks a terminating Pod, and ? any other that is not Ready.
func (c *cluster) podSummary() string {
	var words []string
	for _, pod := range c.pods() {
		word := cmp.Or(pod.Spec.NodeName, "none") + ":" + pod.Spec.Containers[0].Image
		if pod.DeletionTimestamp != nil {
			word += "-"
		} else if !podstatus.PodReady(pod) {
			word += "?"
		}
		words = append(words, word)
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

// expect runs the cluster until it is idle, and compares its Pods with a line.
func (c *cluster) expect(want string) {
	c.t.Helper()
	c.converge()
	if got := c.podSummary(); got != want {
		c.t.Fatalf("Pods are %q, want %q", got, want)
	}
}

// expectRevision checks the phase of the revision, and that its message contains the given text.
func (c *cluster) expectRevision(phase string, text string) {
	c.t.Helper()
	head, _ := state.Get[*object.Revision](c.store.View(), state.Key{Name: "head"})
	if got := head.Status; got.Phase != phase || !strings.Contains(got.Message, text) {
		c.t.Fatalf("the revision is %s with %q, want %s with %q", got.Phase, got.Message, phase, text)
	}
}
