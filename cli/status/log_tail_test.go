package status

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestP11LogTailOfJobIsTheRedactedOne(t *testing.T) {
	failed := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Message: "a\nb\nc\nbad (hidden)\n"}}
	for _, container := range []corev1.ContainerStatus{
		{Name: "main", State: failed},
		{Name: "main", LastTerminationState: failed},
	} {
		pod := &corev1.Pod{}
		pod.Annotations = map[string]string{tables.SecretsAnnotation: ""}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "other"}, container}
		workloads := []Workload{{why: &health.Unready{Pod: pod, CrashedContainer: "main"}}}
		addLogTails(t.Context(), nil, workloads, nil) // no client, because the log must not be read
		if got := workloads[0].LogTail; !slices.Equal(got, []string{"b", "c", "bad (hidden)"}) {
			t.Errorf("log tail = %q", got)
		}
	}
}
