package revision

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestAReadyPodLagsUntilItIsResized(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "db"}}
	pod.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodReady, Status: corev1.ConditionTrue},
		{Type: corev1.PodResizePending, Status: corev1.ConditionTrue, Message: "no room"},
	}
	const want = "Pod default/db: not resized yet: no room"
	if lag := bare(statetest.New(t).View(), pod); lag == nil || lag.message() != want {
		t.Errorf("got %+v, want %q", lag, want)
	}
}
