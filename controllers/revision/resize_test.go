package revision

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestRevisionWaitsForPodResize(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "db"}}
	pod.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodReady, Status: corev1.ConditionTrue},
		{Type: corev1.PodResizePending, Status: corev1.ConditionTrue, Message: "no room"},
	}
	const want = "Pod default/db: not resized yet: no room"
	if lag := checkPod(statetest.New(t).View(), pod); lag == nil || lag.Text() != want {
		t.Errorf("got %+v, want %q", lag, want)
	}
}

func TestRevisionWaitsForInPlaceImageUpdate(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "db"}}
	pod.Spec.Containers = []corev1.Container{{Name: "main", Image: "db:2"}}
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	for image, lags := range map[string]bool{"db:1": true, "db:2": false} {
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", Image: image, State: running}}
		if lag := checkPod(statetest.New(t).View(), pod); (lag != nil) != lags {
			t.Errorf("with %s running: %+v", image, lag)
		}
	}
}
