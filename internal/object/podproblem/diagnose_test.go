package podproblem_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
)

// A container that cannot start matters more than one that has restarted and runs.
func TestDiagnosePodReportsWorstContainer(t *testing.T) {
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	denied := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull", Message: "denied"}}
	pod := &corev1.Pod{Status: corev1.PodStatus{
		Phase: corev1.PodRunning,
		ContainerStatuses: []corev1.ContainerStatus{
			{Name: "web", State: running, RestartCount: 1},
			{Name: "log", State: denied},
		},
	}}
	want := podproblem.PodProblem{Severity: podproblem.Broken, Reason: "ErrImagePull", Message: "denied"}
	if diff := cmp.Diff(want, podproblem.DiagnosePod(pod)); diff != "" {
		t.Errorf("problem (-want +got):\n%s", diff)
	}
}

func TestDiagnosePodWithoutContainerStatuses(t *testing.T) {
	for phase, want := range map[corev1.PodPhase]podproblem.PodProblem{
		corev1.PodPending:   {Severity: podproblem.Starting},
		corev1.PodRunning:   {Severity: podproblem.NotReady},
		corev1.PodSucceeded: {},
		corev1.PodFailed:    {Severity: podproblem.Broken, Message: "Evicted"},
	} {
		pod := &corev1.Pod{Status: corev1.PodStatus{Phase: phase, Reason: "Evicted"}}
		if diff := cmp.Diff(want, podproblem.DiagnosePod(pod)); diff != "" {
			t.Errorf("problem of a %s Pod (-want +got):\n%s", phase, diff)
		}
	}
}

func TestContainerTitleNamesComposeService(t *testing.T) {
	pod := &corev1.Pod{}
	pod.Labels = map[string]string{"compose.mainstay.dev/service": "my_db"}
	if got := podproblem.ContainerTitle(pod, "my-db"); got != "container my_db" {
		t.Error(got)
	}
}
