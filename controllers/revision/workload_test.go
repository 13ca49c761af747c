package revision

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// While a rollout waits for an image, there are no new Pods whose status could tell why.
func TestTheMessageTellsForWhichImageADeploymentWaits(t *testing.T) {
	d := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web"}}
	d.Status.ObservedGeneration = 1
	d.Status.Conditions = []appsv1.DeploymentCondition{{Type: appsv1.DeploymentProgressing}}
	d.Status.Conditions[0].Message = object.AwaitImages("image web:2 is not yet on node n1 (denied)")
	got := workload(statetest.New(t, d).View(), d).message()
	if want := "Deployment default/web: 0 of 1 Pods updated: image web:2 is not yet on node n1 (denied)"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestShortfallCountsOldPods(t *testing.T) {
	for want, status := range map[string]object.Rollout{
		"1 old Pod runs until a new one is ready":             {Pods: 4, Updated: ptr.To[int32](3), Available: 3},
		"2 old Pods run until new ones are ready":             {Pods: 5, Updated: ptr.To[int32](3), Available: 4},
		"1 of 3 Pods updated":                                 {Pods: 4, Updated: ptr.To[int32](1), Available: 3},
		"3 of 3 Pods updated, 1 old still there, 2 available": {Pods: 4, Updated: ptr.To[int32](3), Available: 2},
	} {
		status.Wanted = 3
		if got := shortfall(&status); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestADeclaredPodThatItsNodeEvictedHasNotFailed(t *testing.T) {
	view := statetest.New(t).View()
	pod := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodFailed, Reason: "Evicted"}}
	if !bare(view, pod).failed {
		t.Error("a Pod that exceeded its own limit does not fail the revision")
	}
	pod.Status.Conditions = []corev1.PodCondition{{
		Type:   corev1.DisruptionTarget,
		Status: corev1.ConditionTrue,
		Reason: corev1.PodReasonTerminationByKubelet,
	}}
	if got := bare(view, pod); got == nil || got.failed {
		t.Errorf("a Pod that will be created again is judged as %+v", got)
	}
}
