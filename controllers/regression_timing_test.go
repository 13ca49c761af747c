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
	r.advanceClock(21 * time.Second)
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

func TestP15CrashesCountDuringTheStartPeriod(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.onStart = r.runUnready("new:8080")
	r.editSite(webWith(`app.docker.mainstay.dev/healthCheck: '{"startPeriodSeconds": 60}'`, "")...)
	r.advanceClock(20 * time.Second)
	r.crashAgain("new:8080")
	r.mustHavePhase(object.RevisionFailed, "keeps crashing")
}

// restartAfter makes a container crash after it has run for some time, and start again immediately.
func (r *repo) restartAfter(image string, run time.Duration) {
	r.advanceClock(run)
	now := metav1.NewTime(r.now)
	r.changePod(image, func(s *corev1.PodStatus) {
		c := &s.ContainerStatuses[0]
		c.RestartCount++
		exit := &corev1.ContainerStateTerminated{ExitCode: 1, StartedAt: c.State.Running.StartedAt, FinishedAt: now}
		c.LastTerminationState.Terminated, c.State.Running.StartedAt = exit, now
		s.Conditions[0].LastTransitionTime = now
	})
}

func TestP15CommitDoesNotConvergeBetweenTwoCrashes(t *testing.T) {
	for name, tc := range map[string]struct {
		crashes int
		want    string
	}{
		"it recovers":       {0, object.RevisionConverged},
		"it keeps crashing": {2, object.RevisionFailed},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSite(t, object.ClusterSpec{})
			r.editSite("web:8080", "web:slow", "postgres:5432", "new:5432")
			r.restartAfter("new:5432", 8*time.Second)
			r.listen("web:slow", "0.0.0.0:8080")
			r.mustHavePhase(object.RevisionActive, "Deployment default/db", "has crashed")
			for range tc.crashes {
				r.restartAfter("new:5432", 8*time.Second)
			}
			r.advanceClock(10 * time.Second)
			if tc.crashes == 0 {
				r.mustHavePhase(object.RevisionActive)
				r.advanceClock(10 * time.Second)
			}
			r.mustHavePhase(tc.want)
		})
	}
}

func TestP18OldPodMayUseItsWholeGracePeriod(t *testing.T) {
	const recreate = "replicas: 1, strategy: {type: Recreate},"
	const grace = `spec: {terminationGracePeriodSeconds: 1800, containers: [{name: app, image: "web:8080"`
	for name, tc := range map[string]struct {
		wait          time.Duration
		want, message string
	}{
		"within": {29 * time.Minute, object.RevisionActive, "is stopping, and may take up to 30m"},
		"after":  {41 * time.Minute, object.RevisionFailed, "no progress"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSite(t, object.ClusterSpec{})
			const web = `spec: {containers: [{name: app, image: "web:8080"`
			r.editSite("replicas: 1,", recreate, web, grace)
			r.frozen = true
			r.editSite("replicas: 1,", recreate, "web:8080", "new:8080")
			for range tc.wait / time.Minute {
				r.advanceClock(time.Minute)
			}
			r.mustHavePhase(tc.want, tc.message)
		})
	}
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

func TestP18UnhealthyContainerGetsTheWholeDeadline(t *testing.T) {
	const probe = "readinessProbe: {exec: {command: [check]}, periodSeconds: 5, failureThreshold: 3},"
	r := newSite(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	r.onStart = r.runUnready("new:8080")
	r.editSite(webWith(`app.docker.mainstay.dev/healthCheck: "{}"`, probe)...)
	r.advanceClock(object.ProgressDeadline - time.Minute)
	r.mustHavePhase(object.RevisionActive)
	r.advanceClock(2 * time.Minute)
	r.mustHavePhase(object.RevisionFailed)
	r.mustHaveReturnedTo("r1")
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
