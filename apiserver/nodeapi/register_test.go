package nodeapi

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestP15RegistrationMarksInterruptedPods(t *testing.T) {
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	exited := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}
	for name, tc := range map[string]struct {
		state    corev1.ContainerState
		restarts int32
		isReady  bool
	}{
		"stopped by a reboot":  {state: exited, restarts: 1},
		"restarted":            {state: running, restarts: 2},
		"not probed yet":       {state: running, restarts: 1, isReady: true},
		"older than the store": {state: exited, isReady: true},
	} {
		t.Run(name, func(t *testing.T) {
			node := &corev1.Node{}
			node.Name = "n1"
			pod := &corev1.Pod{Spec: corev1.PodSpec{NodeName: "n1"}}
			pod.Namespace, pod.Name = "default", "web"
			pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "app", State: running, RestartCount: 1}}
			store := statetest.New(t, node, pod)
			stored, _ := state.Get[*corev1.Pod](store.View(), state.KeyOf(pod))
			reported := stored.DeepCopy()
			reported.Status.Conditions = nil
			reported.Status.ContainerStatuses[0].State = tc.state
			reported.Status.ContainerStatuses[0].RestartCount = tc.restarts
			req := nodeproto.Registration{Node: node, Pods: []corev1.Pod{*reported}}
			if err := store.Mutate(t.Context(), func(tx *state.Txn) { updatePods(tx, req, node, node) }); err != nil {
				t.Fatal(err)
			}
			stored, _ = state.Get[*corev1.Pod](store.View(), state.KeyOf(pod))
			if got := podstatus.PodReady(stored); got != tc.isReady {
				t.Errorf("the Pod is Ready: %t", got)
			}
		})
	}
}
