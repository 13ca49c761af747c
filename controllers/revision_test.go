package controllers_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/revision"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestRevisionShowsLastProbeFailure(t *testing.T) {
	s := newSim(t, allControllers()...)
	pod := s.unready()
	s.failProbe(pod, "connection refused")
	s.now = s.now.Add(time.Second)
	s.failProbe(pod, "HTTP 503")
	s.converge()
	s.waitsFor(pod, "HTTP 503")
}

// Only the probe's Event can make the controller reconcile the Revision again.
func TestRevisionFollowsProbeFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, allControllers()...)
		pod := s.unready()
		run(t, s.store, func() {
			synctest.Wait()
			for _, why := range []string{"connection refused", "HTTP 503"} {
				s.now = s.now.Add(time.Second)
				s.failProbe(pod, why)
				synctest.Wait()
				s.waitsFor(pod, why)
			}
		}, revision.Controller(nil))
	})
}

// unready activates a Deployment whose only Pod runs and never becomes ready.
func (s *sim) unready() *corev1.Pod {
	s.t.Helper()
	s.stuck = func(*corev1.Pod) bool { return true }
	s.activate("one", deploymentOf("web", 1, strategy("1", "0")))
	s.converge()
	pod := s.pods()[0].DeepCopy()
	pod.Status.Phase = corev1.PodRunning
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name:  "main",
		State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
	}}
	statetest.Update(s.t, s.store, func(tx *state.Txn) { tx.SetStatus(pod) })
	return pod
}

// failProbe writes the Event that an agent writes when a probe fails.
func (s *sim) failProbe(pod *corev1.Pod, why string) {
	s.t.Helper()
	s.put(&corev1.Event{
		ObjectMeta:    metav1.ObjectMeta{Namespace: "default", Name: fmt.Sprint("e", s.now.Unix())},
		Type:          corev1.EventTypeWarning,
		Reason:        "Unhealthy",
		Message:       "Readiness probe failed: " + why,
		LastTimestamp: metav1.NewTime(s.now),
		InvolvedObject: corev1.ObjectReference{
			Kind:      "Pod",
			Namespace: "default",
			Name:      pod.Name,
			UID:       pod.UID,
		},
	})
}

// waitsFor fails unless the Revision waits for the Pod and reports why its probe fails.
func (s *sim) waitsFor(pod *corev1.Pod, why string) {
	s.t.Helper()
	want := "Deployment default/web: 0 of 1 updated Pods available: " +
		"Pod " + pod.Name + ": running, not ready: Readiness probe failed: " + why
	if got := s.revision("one"); got.Phase != object.RevisionActive || got.Message != want {
		s.t.Errorf("%s %q, want %q", got.Phase, got.Message, want)
	}
}

func TestRevisionHistoryLimit(t *testing.T) {
	s := newSim(t, allControllers()...)
	for i := range 130 {
		s.put(&object.Revision{
			ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("r", i)},
			Spec:       object.RevisionSpec{Sequence: int64(i)},
		})
	}
	s.settle()
	if got := state.Len[*object.Revision](s.store.View()); got != 100 {
		t.Errorf("%d Revisions, want 100", got)
	}
	if _, ok := state.Get[*object.Revision](s.store.View(), state.Key{Name: "r129"}); !ok {
		t.Error("the newest Revision is gone")
	}
}

func TestRevisionReportsPendingDeclaredPod(t *testing.T) {
	for want, change := range map[string]func(*corev1.Pod){
		"Pod default/bare: not ready yet": func(pod *corev1.Pod) {
			pod.Status.Phase = corev1.PodPending
			pod.Status.Conditions = nil
		},
		"Pod default/bare: Unschedulable: no room": func(pod *corev1.Pod) {
			pod.Status.Conditions = []corev1.PodCondition{{
				Type:    corev1.PodScheduled,
				Status:  corev1.ConditionFalse,
				Reason:  corev1.PodReasonUnschedulable,
				Message: "no room",
			}}
		},
		"Pod default/bare: the old Pod is terminating": func(pod *corev1.Pod) {
			pod.DeletionTimestamp = new(metav1.Now())
		},
		"Pod default/bare: the old Pod is about to be stopped": func(pod *corev1.Pod) {
			pod.Annotations = map[string]string{object.ReplaceAnnotation: "app:1"}
		},
		"Pod default/bare: the old Pod keeps running because image app:2 is not yet on node n1": func(pod *corev1.Pod) {
			pod.Annotations = map[string]string{object.ReplaceAnnotation: "app:2"}
		},
	} {
		t.Run(want, func(t *testing.T) {
			s := newSim(t, revision.Controller(nil))
			s.reportImages(corev1.ConditionTrue, "", "app:1")
			pod := podOf("bare", "bare", "n1", true)
			change(pod)
			s.activate("one", pod)
			s.settle()
			if got := s.revision("one"); got.Phase != object.RevisionActive || got.Message != want {
				t.Errorf("%s %q, want %q", got.Phase, got.Message, want)
			}
		})
	}
}

func TestRevisionConvergesWhenDeclaredPodIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t)
		s.activate("one", podOf("bare", "bare", "n1", false))
		run(t, s.store, func() {
			synctest.Wait()
			s.expectRevision("before the Pod is ready", "one", object.RevisionActive, "Pod default/bare")
			ready := s.pods()[0].DeepCopy()
			ready.Status = podOf("bare", "bare", "n1", true).Status
			statetest.Update(t, s.store, func(tx *state.Txn) { tx.SetStatus(ready) })
			synctest.Wait()
			s.expectRevision("with the Pod ready", "one", object.RevisionConverged)
		}, revision.Controller(nil))
	})
}

func TestRevisionFailsWithDeclaredPod(t *testing.T) {
	s := newSim(t, revision.Controller(nil))
	pod := podOf("bare", "bare", "n1", false)
	pod.Status.Phase = corev1.PodFailed
	s.activate("one", pod, podOf("starting", "bare", "n1", false))
	s.settle()
	s.expectRevision("after a Pod failed", "one", object.RevisionFailed, "Pod default/bare failed")
}

func TestP15RevisionWithAnUnreadableBaselineFails(t *testing.T) {
	s := newSim(t, revision.Controller(nil))
	s.activate("one", podOf("bare", "bare", "n1", true))
	statetest.Update(t, s.store, func(tx *state.Txn) {
		state.Edit(tx, state.Key{Name: "one"}, func(r *object.Revision) {
			r.Annotations = map[string]string{object.BaselineRecord.Key: "{"}
		})
	})
	s.settle()
	s.expectRevision("without its baseline", "one", object.RevisionFailed, "mainstay.dev/baseline is unreadable")
}

func TestRevisionWaitsForMissingObjects(t *testing.T) {
	s := newSim(t, revision.Controller(nil))
	web := deploymentOf("web", 1, strategy("1", "0"))
	s.activate("one", web, replicaSetOf("set", 1), podOf("bare", "bare", "n1", false))
	remove[*appsv1.Deployment](s, state.KeyOf(web))
	s.settle()
	s.expectRevision("without its Deployment", "one", object.RevisionActive,
		"Deployment default/web is being recreated", "(and 2 more)")
}
