package revision

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// While a rollout waits for an image, there are no new Pods whose status could explain the wait.
func TestRevisionReportsImageAwaitedByDeployment(t *testing.T) {
	d := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web"}}
	d.Status.ObservedGeneration = 1
	d.Status.Conditions = []appsv1.DeploymentCondition{{Type: appsv1.DeploymentProgressing}}
	d.Status.Conditions[0].Message = object.AwaitingImagesMessage("image web:2 is not yet on node n1 (denied)")
	got := checkWorkload(statetest.New(t, d).View(), d, time.Time{}).Text()
	if want := "Deployment default/web: 0 of 1 Pods updated: image web:2 is not yet on node n1 (denied)"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestRevisionProgressCountsOldPods(t *testing.T) {
	one, three := int32(1), int32(3)
	for want, status := range map[string]object.Rollout{
		"1 old Pod still running; waiting for a new Pod to become ready": {Pods: 4, Updated: &three, Available: 3},
		"2 old Pods still running; waiting for new Pods to become ready": {Pods: 5, Updated: &three, Available: 4},
		"1 of 3 Pods updated": {Pods: 4, Updated: &one, Available: 3},
		"3 of 3 Pods updated, 1 old pending termination, 2 available": {Pods: 4, Updated: &three, Available: 2},
	} {
		status.Desired = 3
		if got := rolloutProgress(wording.Reader{}, &status); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRevisionDoesNotFailOnEvictedPod(t *testing.T) {
	view := statetest.New(t).View()
	pod := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodFailed, Reason: "Evicted"}}
	if checkPod(view, pod).State != verdict.Broken {
		t.Error("a Pod that exceeded its own limit does not fail the revision")
	}
	pod.Status.Conditions = []corev1.PodCondition{{
		Type:   corev1.DisruptionTarget,
		Status: corev1.ConditionTrue,
		Reason: corev1.PodReasonTerminationByKubelet,
	}}
	if got := checkPod(view, pod); got == nil || got.State != verdict.Unfinished {
		t.Errorf("a Pod that will be created again is reported as %+v", got)
	}
}
