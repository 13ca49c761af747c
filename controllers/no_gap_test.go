package controllers_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func (r *repo) mustBeRunning(image string, want bool) {
	r.t.Helper()
	if got := r.isRunning(image); got != want {
		r.t.Fatalf("%s is running: %t, want %t", image, got, want)
	}
}

func TestP6OldPodStaysUntilTheNewOneListens(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.editSite("web:8080", "web:slow")
	r.advanceClock(time.Minute)
	r.mustBeRunning("web:8080", true)
	r.mustHavePhase(object.RevisionActive, "8080")
	r.listen("web:slow", "127.0.0.1:8080")
	r.advanceClock(5 * time.Second)
	r.mustBeRunning("web:8080", true)
	r.listen("web:slow", "0.0.0.0:8080")
	r.mustBeRunning("web:8080", false)
}

func TestP16CommitThatMovesAPortIsNotHeldUp(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.editSite("web:8080", "web:9090", "targetPort: 8080", "targetPort: 9090")
	r.mustBeRunning("web:8080", false)
}

func TestServiceIsDownOnlyIfItsLastPodGetsNoSuccessor(t *testing.T) {
	for replacement, want := range map[string]string{"replicas: 0": "true", "strategy: {type: Recreate}": ""} {
		r := newSite(t, object.ClusterSpec{})
		r.frozen = true
		r.editSite("replicas: 1", replacement, "web:8080", "next:8080")
		r.mustBeRunning("web:8080", false)
		for slice := range state.List[*discoveryv1.EndpointSlice](r.store.View(), "") {
			got := slice.Annotations[traffic.DownAnnotation]
			if slice.Labels[discoveryv1.LabelServiceName] == "web" && got != want {
				t.Errorf("%s: the Service is down: %q, want %q", replacement, got, want)
			}
		}
	}
}

func TestFailedCommitHoldsNoConnections(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	mustHold := func(want bool) {
		t.Helper()
		all := state.ListBy(r.store.View(), tables.SlicesByService, "default/web")
		if got := traffic.ReplacementIn(all).IsUnderWay(); got != want {
			t.Fatalf("connections are held: %t, want %t", got, want)
		}
	}
	r.editSite("replicas: 1", "strategy: {type: Recreate}, progressDeadlineSeconds: 30", "web:8080", "web:slow")
	mustHold(true)
	r.crashAgain("web:slow")
	r.advanceClock(traffic.MaxReplacement / 2)
	r.mustHavePhase(object.RevisionFailed)
	mustHold(false)
}

// newSlowDrain begins to drain n1. The successor of its only Pod runs on n2, and listens on nothing.
func newSlowDrain(t *testing.T, manifest string) *repo {
	r := newVolumeRepo(t, object.ClusterSpec{})
	r.onStart = r.runProgram
	r.commit(manifest, cordon("n2"))
	r.sleep(time.Hour)
	r.onStart = func(pod *corev1.Pod) {
		pod.Spec.Containers[0].Image = "web:slow" // only the status is stored
		r.runProgram(pod)
	}
	time.Sleep(time.Second) // a commit advances only the clock of the controllers
	r.commit(manifest, drainN1)
	r.sleep(30 * time.Second)
	return r
}

func (r *repo) mustHavePodsOn(want string) {
	r.t.Helper()
	var nodes []string
	for pod := range state.List[*corev1.Pod](r.store.View(), "") {
		nodes = append(nodes, pod.Spec.NodeName)
	}
	slices.Sort(nodes)
	if got := strings.Join(nodes, " "); got != want {
		r.t.Fatalf("Pods run on %q, want %q", got, want)
	}
}

func TestP6DrainStartsTheSuccessorFirstWhereARolloutWould(t *testing.T) {
	web := webManifest("Deployment", "web:8080", "")
	t.Run("rolling update", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newSlowDrain(t, web)
			r.mustHavePodsOn("n1 n2")
			r.mustHavePhase(object.RevisionActive)
			r.sleep(5 * time.Minute) // no Service needs the port, so the wait is limited
			r.mustHavePodsOn("n2")
		})
	})
	t.Run("revert", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newSlowDrain(t, web)
			r.commit(web)
			r.sleep(time.Minute)
			r.mustHavePodsOn("n1")
		})
	})
	t.Run("recreate", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			recreated := strings.Replace(web, "spec: {selector", "spec: {strategy: {type: Recreate}, selector", 1)
			newSlowDrain(t, recreated).mustHavePodsOn("n2")
		})
	})
}
