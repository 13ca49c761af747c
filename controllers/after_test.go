package controllers_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/deployment"
	"github.com/mainstay-cluster/mainstay/controllers/endpoints"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/prepull"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// dependent returns a workload with one Pod that waits for the given dependencies, if there are any.
func dependent(kind, name, image, after string) string {
	if after != "" {
		after = fmt.Sprintf("%s: %q", object.AfterAnnotation, after)
	}
	if kind == "Job" {
		return jobManifest(name, image, after, "")
	}
	return strings.ReplaceAll(webManifest(kind, image, after), ": web", ": "+name)
}

// startContainer reports that the container of a Pod runs. It does not make the Pod ready.
func (r *repo) startContainer(image string) {
	pod := r.running(image).DeepCopy()
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", State: running}}
	statetest.Update(r.t, r.store, func(tx *state.Txn) { tx.SetStatus(pod) })
	r.run()
}

func TestStartedDependencyNeedNotBeReady(t *testing.T) {
	for _, kind := range object.OrderedKinds() {
		t.Run(kind, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(dependent(kind, "db", "broken:1", ""),
				dependent("Deployment", "eager", "eager:1", kind+"/db:started"),
				dependent("Deployment", "patient", "patient:1", kind+"/db"))
			r.mustHaveStarted("broken:1")
			eager, _ := state.Get[*appsv1.Deployment](r.store.View(), state.Key{Namespace: "default", Name: "eager"})
			got := object.KindOf(eager).Workload.Rollout(eager).Message
			if want := "waits for " + kind + " db to start"; got != want {
				t.Errorf("the message is %q, want %q", got, want)
			}
			r.startContainer("broken:1")
			r.mustHaveStarted("eager:1")
		})
	}
}

// An earlier release names the awaited workload only in the message of a condition.
func TestWorkloadHeldByEarlierReleaseIsWoken(t *testing.T) {
	for _, name := range object.OrderedKinds() {
		t.Run(name, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(dependent("Deployment", "db", "broken:1", ""),
				dependent(name, "app", "app:1", "Deployment/db:started"))
			kind, _ := object.ByName(name)
			app := func() object.Object {
				stored, _ := state.GetKind(r.store.View(), kind, state.Key{Namespace: "default", Name: "app"})
				return stored.DeepCopyObject().(object.Object)
			}
			old := app()
			if got := old.GetAnnotations()[object.AwaitedAnnotation]; got != "Deployment default/db" {
				t.Errorf("it waits for %q", got)
			}
			delete(old.GetAnnotations(), object.AwaitedAnnotation)
			statetest.Update(t, r.store, func(tx *state.Txn) { tx.Update(old) })

			r.startControllers()
			r.run()
			r.mustHaveStarted("broken:1")
			r.startContainer("broken:1")
			r.mustHaveStarted("app:1")
			if got, ok := app().GetAnnotations()[object.AwaitedAnnotation]; ok {
				t.Errorf("it still waits for %q", got)
			}
		})
	}
}

func TestOldPodsDoNotMeetStartedDependency(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	const after = "Deployment/db:started"
	r.commit(dependent("Deployment", "db", "db:1", ""), dependent("Deployment", "app", "app:1", after))
	r.startContainer("db:1")
	r.mustHaveStarted("app:1", "db:1")
	r.commit(dependent("Deployment", "db", "broken:1", ""), dependent("Deployment", "app", "app:2", after))
	r.mustHaveStarted("broken:1")
	r.startContainer("broken:1")
	r.mustHaveStarted("app:2")
}

func TestOrderPassesThroughUnchangedWorkload(t *testing.T) {
	release := func(version string) []string {
		return []string{
			dependent("Job", "migrate", "migrate:"+version, ""),
			dependent("Deployment", "api", "api:1", "Job/migrate"),
			dependent("Deployment", "proxy", "proxy:"+version, "Deployment/api"),
		}
	}
	r := newRepo(t, object.ClusterSpec{})
	r.commit(release("1")...)
	r.exit("migrate:1", 0, "")
	r.mustHaveStarted("api:1", "migrate:1", "proxy:1")
	r.commit(release("2")...)
	r.mustHaveStarted("migrate:2")
	r.mustHavePhase(object.RevisionActive, "Deployment default/proxy waits for Job migrate to succeed")
	r.exit("migrate:2", 0, "")
	r.mustHaveStarted("proxy:2")
}

func TestOptionalDependencyMayFail(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	r.commit(dependent("Job", "seed", "seed:1", ""), dependent("Deployment", "db", "broken:1", ""),
		dependent("Deployment", "a", "a:1", "Job/seed:optional"),
		dependent("Deployment", "b", "b:1", "Deployment/db:optional"),
		dependent("Deployment", "c", "c:1", "Job/seed"))
	r.mustHaveStarted("broken:1", "seed:1")
	r.exit("seed:1", 1, "")
	r.mustHaveStarted("a:1")
	r.advanceClock(object.ProgressDeadline + time.Minute)
	r.mustHaveStarted("b:1")
}

func TestDependentsRestartWithTheirDependency(t *testing.T) {
	release := func(db string) []string {
		return []string{
			dependent("Deployment", "db", db, ""),
			dependent("Deployment", "api", "api:1", "Deployment/db:restart"),
			dependent("Deployment", "proxy", "proxy:1", "Deployment/api:restart"),
			dependent("Deployment", "other", "other:1", "Deployment/db"),
		}
	}
	r := newRepo(t, object.ClusterSpec{})
	r.commit(release("db:1")...)
	r.mustHaveStarted("api:1", "db:1", "other:1", "proxy:1")
	r.commit(release("db:2")...)
	r.mustHaveStarted("api:1", "db:2", "proxy:1")
	r.commit(release("db:2")...)
	r.mustHaveStarted()
}

func TestOnlyNodePullsImagesOfHeldWorkload(t *testing.T) {
	const project = `{apiVersion: v1, kind: Namespace, metadata: {name: default, annotations: {%s}}}`
	app := strings.Replace(dependent("Deployment", "app", "app:1", "Deployment/db"),
		"{labels: {", "{labels: {"+object.ComposeProjectLabel+": default, ", 1)
	for name, tc := range map[string]struct{ otherNode, annotations, want string }{
		"one node":       {"", "", "app:1"},
		"two nodes":      {"n2", "", ""},
		"pinned project": {"n2", dockeropts.ProjectNodeAnnotation + ": n1", "app:1"},
	} {
		r := newRepo(t, object.ClusterSpec{})
		if tc.otherNode != "" {
			statetest.Put(t, r.store, nodeThatIsReady(tc.otherNode))
		}
		node := func() *corev1.Node {
			node, _ := state.Get[*corev1.Node](r.store.View(), state.Key{Name: "n1"})
			return node.DeepCopy()
		}
		n1 := node()
		pulls := corev1.NodeCondition{Type: object.PullCondition, Status: corev1.ConditionTrue}
		n1.Status.Conditions = append(n1.Status.Conditions, pulls)
		statetest.Update(t, r.store, func(tx *state.Txn) { tx.SetStatus(n1) })
		r.settler = engine.NewSerialRunner(r.store,
			[]engine.Controller{deployment.Controller(nil), prepull.Controller()})
		r.run()
		r.commit(dependent("Deployment", "db", "db:1", ""), app, fmt.Sprintf(project, tc.annotations))
		if got := node().Annotations[object.PullAnnotation]; got != tc.want {
			t.Errorf("%s: n1 is asked to pull %q, want %q", name, got, tc.want)
		}
	}
}

// The proxy could not finish the requests that wait for the new db.
func TestDependentIsNotReplacedWhileItsDependencyHoldsConnections(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	r.onStart = r.runProgram
	r.startControllers(endpoints.Controller())
	const service = "{apiVersion: v1, kind: Service, metadata: {name: db, namespace: default}, " +
		"spec: {selector: {app: db}, ports: [{port: 5432}]}}"
	release := func(db, proxy string) {
		const recreate = "spec: {strategy: {type: Recreate}, selector"
		stopsFirst := strings.Replace(dependent("Deployment", "db", db, ""), "spec: {selector", recreate, 1)
		r.commit(service, stopsFirst, dependent("Deployment", "proxy", proxy, "Deployment/db:started"))
	}
	release("db:5432", "proxy:80")
	r.advanceClock(time.Hour)
	release("db:slow", "next:80")
	r.advanceClock(20 * time.Second)
	r.mustBeRunning("db:slow", true)
	r.mustBeRunning("next:80", false)
	r.listen("db:slow", "0.0.0.0:5432")
	r.mustBeRunning("next:80", true)
}
