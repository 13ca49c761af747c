package classes_test

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/classes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// cluster is a store with the controllers of this package.
type cluster struct {
	t       *testing.T
	store   *state.Store
	settler *engine.SerialRunner
}

func newCluster(t *testing.T, level int, objects ...object.Object) *cluster {
	own := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	own.Status.Level = level
	store := statetest.New(t, own)
	statetest.Put(t, store, objects...)
	c := &cluster{t: t, store: store, settler: engine.NewSerialRunner(store, classes.Controllers())}
	c.change(func(*state.Txn) {})
	return c
}

// change writes a transaction and lets the controllers finish.
func (c *cluster) change(write func(tx *state.Txn)) {
	c.t.Helper()
	statetest.Update(c.t, c.store, write)
	if err := c.settler.RunUntilIdle(c.t.Context(), time.Unix(0, 0)); err != nil {
		c.t.Fatal(err)
	}
}

// edit changes the stored object that has the key of obj.
func edit[T object.Object](c *cluster, obj T, how func(T)) {
	c.change(func(tx *state.Txn) {
		stored, _ := state.Get[T](tx, state.KeyOf(obj))
		changed := stored.DeepCopyObject().(T)
		how(changed)
		tx.Update(changed)
	})
}

func remove[T object.Object](c *cluster, obj T) {
	c.change(func(tx *state.Txn) {
		stored, _ := state.Get[T](tx, state.KeyOf(obj))
		tx.Delete(stored)
	})
}

func (c *cluster) start(name string, spec corev1.PodSpec) {
	spec.Containers = []corev1.Container{{Name: "main"}}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}, Spec: spec}
	c.change(func(tx *state.Txn) { podcontrol.Create(tx, pod) })
}

// expect compares what describe says about each Pod, in the order of their names.
func (c *cluster) expect(when, want string, describe func(*corev1.Pod) string) {
	c.t.Helper()
	var got []string
	for pod := range state.List[*corev1.Pod](c.store.View(), "") {
		got = append(got, describe(pod))
	}
	if fmt.Sprint(got) != want {
		c.t.Errorf("%s: Pods = %v, want %s", when, got, want)
	}
}

func TestPriorityClassesWaitForFormatLevel(t *testing.T) {
	for level, want := range map[int]int{3: 0, 4: 2} {
		if got := state.Len[*schedulingv1.PriorityClass](newCluster(t, level).store.View()); got != want {
			t.Errorf("%d classes at level %d, want %d", got, level, want)
		}
	}
}

func TestPriorityClassUpdatesRunningPods(t *testing.T) {
	high := &schedulingv1.PriorityClass{ObjectMeta: metav1.ObjectMeta{Name: "high"}, Value: 10}
	c := newCluster(t, object.Level, high)
	c.start("named", corev1.PodSpec{NodeName: "n1", PriorityClassName: "high"})
	c.start("plain", corev1.PodSpec{NodeName: "n1"})
	priority := func(pod *corev1.Pod) string {
		return fmt.Sprintf("%s=%d", pod.Spec.PriorityClassName, ptr.Deref(pod.Spec.Priority, 0))
	}
	c.expect("at first", "[high=10 =0]", priority)
	edit(c, high, func(class *schedulingv1.PriorityClass) { class.Value = 20 })
	c.expect("with a new value", "[high=20 =0]", priority)
	edit(c, high, func(class *schedulingv1.PriorityClass) { class.GlobalDefault = true })
	c.expect("as the default", "[high=20 high=20]", priority)
	remove(c, high)
	c.expect("without the class", "[high=20 =0]", priority)
}

func TestRuntimeClassAndLimitRangeUpdateOnlyUnscheduledPods(t *testing.T) {
	sandbox := &nodev1.RuntimeClass{ObjectMeta: metav1.ObjectMeta{Name: "sandbox"}, Handler: "typo"}
	size := corev1.ResourceList{"cpu": resource.MustParse("99"), "memory": resource.MustParse("1Gi")}
	limits := &corev1.LimitRange{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "l"}}
	limits.Spec.Limits = []corev1.LimitRangeItem{{Type: corev1.LimitTypeContainer, Default: size, DefaultRequest: size}}
	c := newCluster(t, object.Level, sandbox, limits)
	c.start("bound", corev1.PodSpec{RuntimeClassName: &sandbox.Name, NodeName: "n1"})
	c.start("waiting", corev1.PodSpec{RuntimeClassName: &sandbox.Name})

	edit(c, sandbox, func(class *nodev1.RuntimeClass) { class.Handler = "runsc" })
	c.expect("with a new handler",
		"[typo map[runtime.mainstay.dev/typo:true] runsc map[runtime.mainstay.dev/runsc:true]]",
		func(pod *corev1.Pod) string {
			return fmt.Sprint(pod.Annotations[podspec.RuntimeHandlerAnnotation], " ", pod.Spec.NodeSelector)
		})
	remove(c, limits)
	c.expect("without the LimitRange", "[99 Guaranteed 0 BestEffort]", func(pod *corev1.Pod) string {
		return fmt.Sprint(pod.Spec.Containers[0].Resources.Requests.Cpu(), " ", pod.Status.QOSClass)
	})
}

// Its node reports a Pod as it was when it started, and a class may have changed since.
func TestPriorityClassUpdatesAdoptedPod(t *testing.T) {
	c := newCluster(t, object.Level,
		&schedulingv1.PriorityClass{ObjectMeta: metav1.ObjectMeta{Name: "usual"}, Value: 5, GlobalDefault: true})
	c.change(func(tx *state.Txn) {
		meta := metav1.ObjectMeta{Namespace: "default", Name: "p"}
		tx.Create(&corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{NodeName: "n1"}})
	})
	c.expect("after adoption", "[5]", func(pod *corev1.Pod) string {
		return fmt.Sprint(ptr.Deref(pod.Spec.Priority, 0))
	})
}
