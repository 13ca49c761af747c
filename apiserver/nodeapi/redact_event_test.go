package nodeapi

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestP11ProbeEventRepeatsNoPartOfAnEncryptedField(t *testing.T) {
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Args: []string{"connect db://canary@db"}}}}}
	pod.Annotations = map[string]string{object.EncryptedAnnotation: `{"spec": {"containers": {"0": {"args": "x"}}}}`}
	const title = "Readiness probe failed: "
	view := statetest.New(t).View()
	for result, want := range map[string]string{
		"cannot use canary":  "cannot use (hidden)",
		"connection refused": "connection refused",
	} {
		event := &corev1.Event{Reason: "Unhealthy", Message: title + result}
		if got := redactEvent(view, event, pod); got != title+want {
			t.Errorf("%q becomes %q", result, got)
		}
	}
}
