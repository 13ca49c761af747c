package build_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/controllers/build"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/prepull"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// world has the real controllers of builds and pulls. A test plays Git, the verdict and the nodes.
type world struct {
	labels   map[string]string // of what a commit declares
	t        *testing.T
	unixTime atomic.Int64
	store    *state.Store
	runner   *engine.SerialRunner
	commits  int
	results  int
}

func newWorld(t *testing.T, objects ...object.Object) *world {
	w := &world{t: t}
	w.unixTime.Store(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC).Unix())
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level = object.Level
	w.store = statetest.Run(t, state.New(tables.Schema(), w.now), append(objects, cluster)...)
	w.runner = engine.NewSerialRunner(w.store, []engine.Controller{build.Controller(), prepull.Controller()})
	return w
}

func (w *world) now() time.Time { return time.Unix(w.unixTime.Load(), 0).UTC() }

func (w *world) sleep(d time.Duration) {
	w.unixTime.Add(int64(d / time.Second))
	w.update(func(*state.Txn) {})
}

// update changes the store, and lets the controllers react.
func (w *world) update(fn func(tx *state.Txn)) {
	w.t.Helper()
	statetest.Update(w.t, w.store, fn)
	if err := w.runner.RunUntilIdle(w.t.Context(), w.now()); err != nil {
		w.t.Fatal(err)
	}
}

// node returns a Ready node. Each option is a label as key=value, an architecture, "old", "tainted" or "short".
func node(name string, options ...string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"name": name}}}
	n.Status.NodeInfo.Architecture = "amd64"
	n.Status.DeclaredFeatures = []string{object.FeatureBuilds}
	n.Status.Conditions = []corev1.NodeCondition{
		{Type: corev1.NodeReady, Status: corev1.ConditionTrue},
		{Type: object.PullCondition, Status: corev1.ConditionTrue},
	}
	for _, option := range options {
		switch key, value, isLabel := strings.Cut(option, "="); {
		case isLabel:
			n.Labels[key] = value
		case option == "old":
			n.Status.DeclaredFeatures = nil
		case option == "down":
			n.Status.Conditions[0].Status = corev1.ConditionUnknown
		case option == "tainted":
			n.Spec.Taints = []corev1.Taint{{Key: "dedicated", Effect: corev1.TaintEffectNoSchedule}}
		case option == "short":
			pressure := corev1.NodeCondition{Type: corev1.NodeDiskPressure, Status: corev1.ConditionTrue}
			n.Status.Conditions = append(n.Status.Conditions, pressure)
		default:
			n.Status.NodeInfo.Architecture = option
		}
	}
	return n
}

func imageOf(version int) string { return object.BuiltImage("shop", fmt.Sprintf("%024x", version)) }

func withImage(n *corev1.Node, version int, digest string) *corev1.Node {
	n.Status.Images = append(n.Status.Images, object.BuiltImageEntry(imageOf(version), digest, 1))
	return n
}

// commit activates a commit with one ImageBuild and one Deployment for each version: app0, app1 and so on.
func (w *world) commit(versions ...int) { w.commitFor(nil, versions...) }

// commitFor is like commit, with a node selector.
func (w *world) commitFor(selector map[string]string, versions ...int) {
	w.t.Helper()
	w.commits++
	w.unixTime.Add(1)
	w.update(func(tx *state.Txn) {
		for _, old := range slices.Collect(state.List[*object.ImageBuild](tx, "")) {
			tx.Delete(old)
		}
		for i, version := range versions {
			meta := metav1.ObjectMeta{Namespace: "shop", Name: fmt.Sprint("app", i), Labels: w.labels}
			declared := &object.ImageBuild{ObjectMeta: meta}
			declared.Spec.Resolved.Image = imageOf(version)
			tx.Create(declared)
			d := &appsv1.Deployment{ObjectMeta: meta}
			old, exists := state.Get[*appsv1.Deployment](tx, state.KeyOf(d))
			if exists {
				d = old.DeepCopy()
			}
			d.Spec.Template.Spec = corev1.PodSpec{
				NodeSelector: selector,
				Containers:   []corev1.Container{{Name: "app", Image: imageOf(version)}},
			}
			if exists {
				tx.Update(d)
			} else {
				tx.Create(d)
			}
		}
		revision := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("commit", w.commits)}}
		revision.Spec.Commit, revision.Status.Phase = revision.Name, object.RevisionActive
		tx.Create(revision)
		tables.UpdateClusterStatus(tx, func(s *object.ClusterStatus) { s.Revision = revision.Name })
	})
}

// run adds a running Pod of app0.
func (w *world) run(node string, version int) {
	w.update(func(tx *state.Txn) {
		d, _ := state.Get[*appsv1.Deployment](tx, state.Key{Namespace: "shop", Name: "app0"})
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "app0-" + node}}
		pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(d, object.KindOf(d).GroupVersionKind)}
		pod.Spec.NodeName, pod.Spec.Containers = node, []corev1.Container{{Name: "app", Image: imageOf(version)}}
		pod.Status.Phase = corev1.PodRunning
		tx.Create(pod)
	})
}

// release commits a version, builds and copies it, and lets the commit converge.
func (w *world) release(version int) {
	w.t.Helper()
	w.commit(version)
	if w.build(version).Status.Phase == object.BuildRunning {
		w.succeed(version)
	}
	w.copyImages()
	w.update(func(tx *state.Txn) {
		active, _ := state.Get[*object.Revision](tx, state.Key{Name: tables.LastGoodRevision(tx)})
		active = active.DeepCopy()
		active.Status.Phase = object.RevisionConverged
		tx.SetStatus(active)
	})
}

// build returns the first Build of a version, or one without a name.
func (w *world) build(version int) *object.Build {
	return append(builds.Of(w.store.View(), imageOf(version)), &object.Build{})[0]
}

func (w *world) succeed(version int) {
	w.results++
	b, digest := w.build(version).DeepCopy(), fmt.Sprint("sha256:", w.results)
	builds.Succeed(&b.Status, digest, w.now())
	w.update(func(tx *state.Txn) { tx.SetStatus(b) })
	w.editNode(b.Spec.Node, func(n *corev1.Node) { withImage(n, version, digest) })
}

func (w *world) fail(version int, failure object.BuildFailure) {
	b := w.build(version).DeepCopy()
	builds.Fail(&b.Status, failure, w.now())
	w.update(func(tx *state.Txn) { tx.SetStatus(b) })
}

// copyImages gives each node the images that it is asked to pull.
func (w *world) copyImages() {
	for n := range state.List[*corev1.Node](w.store.View(), "") {
		for _, image := range object.WantedImages(n) {
			entry := object.BuiltImageEntry(image, builds.For(w.store.View(), image, n).Status.Digest, 1)
			w.editNode(n.Name, func(n *corev1.Node) { n.Status.Images = append(n.Status.Images, entry) })
		}
	}
}

func (w *world) editNode(name string, edit func(*corev1.Node)) {
	w.update(func(tx *state.Txn) {
		n, _ := state.Get[*corev1.Node](tx, state.Key{Name: name})
		n = n.DeepCopy()
		edit(n)
		tx.SetStatus(n)
	})
}

func (w *world) setReady(name string, status corev1.ConditionStatus) {
	w.editNode(name, func(n *corev1.Node) { n.Status.Conditions[0].Status = status })
}

// expect checks the phase, node or reason to wait, and reason of each Build of a version.
func (w *world) expect(version int, want string) {
	w.t.Helper()
	var all []string
	for _, b := range builds.Of(w.store.View(), imageOf(version)) {
		where := b.Spec.Node
		if b.Status.Phase == object.BuildPending {
			where = string(b.Status.Waiting)
		}
		all = append(all, strings.Join(strings.Fields(fmt.Sprintln(b.Status.Phase, where, b.Spec.Reason)), " "))
	}
	if got := strings.Join(all, ", "); got != want {
		w.t.Errorf("version %d: %q, want %q", version, got, want)
	}
}
