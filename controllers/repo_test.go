package controllers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/daemonset"
	"github.com/mainstay-cluster/mainstay/controllers/declared"
	"github.com/mainstay-cluster/mainstay/controllers/deployment"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/garbagecollector"
	"github.com/mainstay-cluster/mainstay/controllers/job"
	"github.com/mainstay-cluster/mainstay/controllers/replicaset"
	"github.com/mainstay-cluster/mainstay/controllers/revision"
	"github.com/mainstay-cluster/mainstay/controllers/statefulset"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// repo is a cluster with one node that is changed by commits. Pods become Ready immediately, but a Job's Pod exits only
// when the test says so. One SerialRunner runs throughout, so a missing trigger fails the test.
type repo struct {
	t         *testing.T
	store     *state.Store
	settler   *engine.SerialRunner
	now       time.Time
	commits   int
	frozen    bool     // the node does not stop Pods
	schedules bool     // the scheduler binds Pods; otherwise all go to n1
	started   []string // the image of each Pod that has started since the last call of mustHaveStarted

	intent plan.Intent // of the next commit

	// onStart completes the status of a Pod. If it is set, revisions get a baseline.
	onStart func(*corev1.Pod)
}

func newRepo(t *testing.T, spec object.ClusterSpec, reported ...object.Object) *repo {
	r := &repo{t: t, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}, Spec: spec}
	cluster.Status.Level = object.Level
	r.store = statetest.NewAt(t, storeTime, cluster)
	statetest.Put(t, r.store, append(reported, nodeThatIsReady("n1"))...)
	r.startControllers()
	return r
}

// startControllers starts them anew, as a new leader does.
func (r *repo) startControllers(more ...engine.Controller) {
	r.settler = engine.NewSerialRunner(r.store, append(slices.Concat(garbagecollector.Controllers(), more),
		declared.DriftController(kube.Default), declared.JobResultController(), revision.Controller(gitsync.RollBack),
		declared.ReleaseController(),
		deployment.Controller(nil), replicaset.Controller(nil), replicaset.ReplicationController(nil),
		statefulset.Controller(nil), daemonset.Controller(nil), job.Controller(), job.TTLController(),
	))
}

func nodeThatIsReady(name string) *corev1.Node {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	return node
}

// rebuilt returns a cluster with an empty store to which the node has reported its Pods and JobResults.
func (r *repo) rebuilt() *repo {
	var reported []object.Object
	for pod := range state.List[*corev1.Pod](r.store.View(), "") {
		pod = pod.DeepCopy()
		pod.OwnerReferences = nil
		reported = append(reported, pod)
	}
	for result := range state.ListBy(r.store.View(), tables.ResultsByNode, "n1") {
		reported = append(reported, result)
	}
	next := newRepo(r.t, object.ClusterSpec{}, reported...)
	next.now = r.now
	return next
}

// commit activates manifests, and returns the names of the Jobs that will run again according to the plan.
func (r *repo) commit(manifests ...string) (again []string) {
	r.t.Helper()
	var desired []plan.Desired
	for _, manifest := range manifests { // Each commit moves all files.
		desired = append(desired, plantest.Desired(r.t, fmt.Sprint(r.commits+1, ".yaml"), manifest))
	}
	return r.commitDesired(desired)
}

// commitDesired is like commit for decoded objects.
func (r *repo) commitDesired(desired []plan.Desired) (again []string) {
	r.t.Helper()
	r.commits++
	r.now = r.now.Add(time.Second)
	statetest.Update(r.t, r.store, func(tx *state.Txn) {
		p, problems := plan.Compute(desired, gitsync.PlanRules, tx)
		if len(problems) > 0 {
			r.t.Fatal(problems)
		}
		p.SetIntent(tx, r.intent)
		plan.Apply(tx, p, plan.Commit{}, r.now)
		r.activate(tx, &p)
		for _, change := range plan.Describe(p) {
			if change.RunsAgain() {
				again = append(again, change.Name)
			}
		}
	})
	r.intent = plan.Intent{}
	r.run()
	return again
}

func (r *repo) activate(tx *state.Txn, p *plan.Plan) {
	cluster := tables.Cluster(tx).DeepCopy()
	rev := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("r", r.commits)}}
	rev.Status = object.RevisionStatus{Phase: object.RevisionActive, ActivatedAt: new(metav1.NewTime(r.now))}
	rev.Spec.Sequence = int64(2 * r.commits) // a rollback takes the next number
	activation := gitsync.PrepareActivation(tx, r.store.View(), rev, p, r.now)
	rev.Status.Fallback, rev.Status.Untried = activation.Fallback, activation.Untried
	if r.onStart != nil {
		rev.SetBaseline(activation.Baseline)
	}
	tx.Create(rev)
	cluster.Status.Revision = rev.Name
	tx.SetStatus(cluster)
}

// run lets controllers and the node work until nothing changes.
func (r *repo) run() {
	r.t.Helper()
	for before := state.Version(0); r.store.View().Version != before; {
		before = r.store.View().Version
		if err := r.settler.RunUntilIdle(r.t.Context(), r.now); err != nil {
			r.t.Fatal(err)
		}
		if r.schedules {
			statetest.Update(r.t, r.store, func(tx *state.Txn) { sched.Bind(tx, r.now) })
		}
		for _, pod := range slices.Collect(state.List[*corev1.Pod](r.store.View(), "")) {
			statetest.Update(r.t, r.store, func(tx *state.Txn) { r.advance(tx, pod.DeepCopy()) })
		}
	}
}

func (r *repo) advance(tx *state.Txn, pod *corev1.Pod) {
	switch {
	case pod.DeletionTimestamp != nil:
		if !r.frozen {
			tx.Delete(pod)
		}
	case pod.Spec.NodeName == "" && r.schedules:
	case pod.Spec.NodeName == "":
		pod.Spec.NodeName = "n1"
		tx.Update(pod)
	case pod.Spec.Containers[0].Image == "missing:1":
	case pod.Status.Phase == corev1.PodPending:
		r.started = append(r.started, pod.Spec.Containers[0].Image)
		pod.Status.Phase = corev1.PodRunning
		if pod.Spec.Containers[0].Image != "broken:1" {
			pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		}
		if r.onStart != nil {
			r.onStart(pod)
		}
		tx.SetStatus(pod)
	}
}

func (r *repo) advanceClock(d time.Duration) {
	r.t.Helper()
	r.now = r.now.Add(d)
	r.run()
}

// running returns the running Pod with an image.
func (r *repo) running(image string) *corev1.Pod {
	r.t.Helper()
	for pod := range state.List[*corev1.Pod](r.store.View(), "") {
		runs := pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil
		if runs && pod.Spec.Containers[0].Image == image {
			return pod.DeepCopy()
		}
	}
	r.t.Fatalf("no Pod runs %s", image)
	return nil
}

// exit terminates the Pod that runs an image, and returns its name.
func (r *repo) exit(image string, code int32, lines string) string {
	r.t.Helper()
	pod := r.running(image)
	pod.Status = corev1.PodStatus{Phase: corev1.PodSucceeded}
	if code != 0 {
		pod.Status.Phase = corev1.PodFailed
	}
	end := &corev1.ContainerStateTerminated{ExitCode: code, Message: lines}
	status := corev1.ContainerStatus{Name: pod.Spec.Containers[0].Name, State: corev1.ContainerState{Terminated: end}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{status}
	statetest.Update(r.t, r.store, func(tx *state.Txn) { tx.SetStatus(pod) })
	r.run()
	return pod.Name
}

func (r *repo) job(name string) *batchv1.Job {
	found, _ := state.Get[*batchv1.Job](r.store.View(), state.Key{Namespace: "default", Name: name})
	return found
}

func (r *repo) mustHaveStarted(images ...string) {
	r.t.Helper()
	slices.Sort(r.started)
	if diff := cmp.Diff(images, r.started); diff != "" {
		r.t.Fatalf("started Pods (-want +got):\n%s", diff)
	}
	r.started = nil
}

// mustHavePhase checks the phase of the last commit's revision, and that its message contains all parts.
func (r *repo) mustHavePhase(phase string, parts ...string) {
	r.t.Helper()
	rev, _ := state.Get[*object.Revision](r.store.View(), state.Key{Name: fmt.Sprint("r", r.commits)})
	lacks := func(part string) bool { return !strings.Contains(rev.Status.Message, part) }
	if rev.Status.Phase != phase || slices.ContainsFunc(parts, lacks) {
		r.t.Fatalf("the revision is %s: %q; want %s with %q", rev.Status.Phase, rev.Status.Message, phase, parts)
	}
}

// jobManifest returns a Job. annotations and spec are entries of YAML flow mappings.
func jobManifest(name, image, annotations, spec string) string {
	return fmt.Sprintf(`{apiVersion: batch/v1, kind: Job, metadata: {name: %s, namespace: default, annotations: {%s}},
spec: {backoffLimit: 0, template: {spec: {restartPolicy: Never, containers: [{name: main, image: %q}]}}, %s}}`,
		name, annotations, image, spec)
}

// webManifest returns a workload of any kind that is called web and has one Pod.
func webManifest(kind, image, annotations string) string {
	version, selector := "apps/v1", "{matchLabels: {app: web}}"
	if kind == "ReplicationController" {
		version, selector = "v1", "{app: web}"
	}
	return fmt.Sprintf(`{apiVersion: %s, kind: %s, metadata: {name: web, namespace: default, annotations: {%s}},
spec: {selector: %s, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: %q}]}}}}`,
		version, kind, annotations, selector, image)
}
