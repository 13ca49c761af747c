package controllers_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// webWith returns the arguments of editSite for a new version of web, with annotations and fields of its container.
func webWith(annotations, fields string) []string {
	return []string{
		"{metadata: {labels: {app: web}},", "{metadata: {labels: {app: web}, annotations: {" + annotations + "}},",
		`image: "web:8080",`, `image: "new:8080", ` + fields,
	}
}

func TestProgramThatOpensAnotherPortFirstIsAwaited(t *testing.T) {
	for name, tc := range map[string]struct{ startedIn, grace time.Duration }{
		"fast predecessor": {0, 20 * time.Second},
		"slow predecessor": {100 * time.Second, 200 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSite(t, object.ClusterSpec{})
			r.editSite("web:8080", "web:slow")
			r.advanceClock(tc.startedIn)
			r.listen("web:slow", "0.0.0.0:8080")
			r.mustHavePhase(object.RevisionConverged)
			r.editSite("web:8080", "web:9090")
			r.advanceClock(tc.grace - time.Second)
			r.mustHavePhase(object.RevisionActive)
			r.advanceClock(2 * time.Second)
			r.mustHavePhase(object.RevisionFailed, "it listens on 9090")
		})
	}
}

func TestWrongTargetPortOfANewPodFailsQuickly(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.editSite("web:8080", "new:8080", "targetPort: 8080", "targetPort: 80")
	r.advanceClock(16 * time.Second)
	r.mustHavePhase(object.RevisionFailed, "to port 80: it listens on 8080")
}

func TestCrashesAreAwaitedWhileANewDependencyStarts(t *testing.T) {
	const cache = `{apiVersion: apps/v1, kind: Deployment, metadata: {namespace: default, name: cache},
  spec: {selector: {matchLabels: {app: cache}},
    template: {metadata: {labels: {app: cache}}, spec: {containers: [{name: app, image: "cache:slow"}]}}}}`
	for name, then := range map[string]func(*repo){
		"it opens its port": func(r *repo) { r.listen("cache:slow", "0.0.0.0:6379") },
		"it is a worker":    func(r *repo) { r.advanceClock(time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newSite(t, object.ClusterSpec{})
			r.onStart = r.runUnready("new:8080")
			r.editSite(append(webWith("", ""), siteDB, inDefault(siteDB)+"---\n"+cache+"\n")...)
			r.advanceClock(90 * time.Second)
			r.crashAgain("new:8080")
			r.mustHavePhase(object.RevisionActive)
			then(r)
			r.crashAgain("new:8080")
			r.mustHavePhase(object.RevisionFailed, "keeps crashing")
		})
	}
}

func TestCrashesAreAwaitedDuringTheStartPeriod(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.onStart = r.runUnready("new:8080")
	r.editSite(webWith(`app.docker.mainstay.dev/healthCheck: '{"startPeriodSeconds": 60}'`, "")...)
	r.advanceClock(50 * time.Second)
	r.crashAgain("new:8080")
	r.mustHavePhase(object.RevisionActive)
	r.advanceClock(10 * time.Second)
	r.crashAgain("new:8080")
	r.mustHavePhase(object.RevisionFailed, "keeps crashing")
}

// runUnready is like runProgram, but the Pods of one image do not become ready.
func (r *repo) runUnready(image string) func(*corev1.Pod) {
	return func(pod *corev1.Pod) {
		r.runProgram(pod)
		if pod.Spec.Containers[0].Image == image {
			pod.Status.ContainerStatuses[0].Ready = false
			pod.Status.Conditions[0].Status = corev1.ConditionFalse
		}
	}
}

func TestP15HealthcheckFailsCommitAfterItsRetries(t *testing.T) {
	const probe = "readinessProbe: {exec: {command: [check]}, periodSeconds: 5, failureThreshold: 3},"
	for name, tc := range map[string]struct{ annotations, want string }{
		"healthcheck":     {`app.docker.mainstay.dev/healthCheck: "{}"`, object.RevisionFailed},
		"readiness probe": {"", object.RevisionActive},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSite(t, object.ClusterSpec{})
			r.onStart = r.runUnready("new:8080")
			r.editSite(webWith(tc.annotations, probe)...)
			r.advanceClock(24 * time.Second)
			r.mustHavePhase(object.RevisionActive)
			r.advanceClock(2 * time.Second)
			r.mustHavePhase(tc.want)
		})
	}
}

func TestP15ServerThatExitsIsNotCompleted(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.onStart = func(pod *corev1.Pod) {
		r.runProgram(pod)
		pod.Status.ContainerStatuses[0].State = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}
		pod.Status.Conditions = pod.Status.Conditions[:1]
	}
	r.editSite(webWith(`app.docker.mainstay.dev/restart: "no", app.docker.mainstay.dev/oneShot: "true"`, "")...)
	r.mustHavePhase(object.RevisionFailed, "shop.example.com is down", "it listens on no TCP port")
}

func TestRestartOfTheAgentOnlyDelaysARollback(t *testing.T) {
	r := newSite(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	r.onStart = r.runUnready("new:8080")
	r.editSite(webWith("", "")...)
	r.advanceClock(10 * time.Second)
	node, _ := state.Get[*corev1.Node](r.store.View(), state.Key{Name: "n1"})
	restarted := node.DeepCopy()
	restarted.Status.Conditions[0].LastTransitionTime = metav1.NewTime(r.now)
	statetest.Update(t, r.store, func(tx *state.Txn) { tx.SetStatus(restarted) })
	r.crashAgain("new:8080")
	r.mustHavePhase(object.RevisionFailed, "not rolled back")
	r.advanceClock(40 * time.Second)
	r.mustHaveReturnedTo("r1")
}
