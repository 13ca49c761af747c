package revision

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestReasonDescribesContainerFailure(t *testing.T) {
	waiting := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{
		Reason:  "CrashLoopBackOff",
		Message: "back-off 20s restarting failed container=web pod=web-1_default(u1)",
	}}
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	for name, tc := range map[string]struct {
		state  corev1.ContainerState
		last   *corev1.ContainerStateTerminated
		killed bool // a failed probe has killed the container
		want   string
	}{
		"it exited": {
			state: waiting,
			last:  &corev1.ContainerStateTerminated{Reason: "Error", ExitCode: 3},
			want:  "CrashLoopBackOff: container web exited with code 3",
		},
		"it exited with a message": {
			state: waiting,
			last:  &corev1.ContainerStateTerminated{Reason: "Error", ExitCode: 1, Message: "db://u:hunter2@db"},
			want:  "CrashLoopBackOff: container web exited with code 1",
		},
		"it could not start": {
			state: waiting,
			last:  &corev1.ContainerStateTerminated{Reason: "StartError", ExitCode: 128, Message: "no such file"},
			want:  "CrashLoopBackOff: StartError: no such file",
		},
		"a probe failed": {
			state:  waiting,
			last:   &corev1.ContainerStateTerminated{Reason: "Error", ExitCode: 3},
			killed: true,
			want:   "CrashLoopBackOff: container web exited with code 3: Liveness probe failed: HTTP 500",
		},
		"out of memory": {
			state: waiting,
			last:  &corev1.ContainerStateTerminated{Reason: "OOMKilled", ExitCode: 137},
			want:  "CrashLoopBackOff: OOMKilled: container web exited with code 137",
		},
		"unknown": {
			state: waiting,
			want:  "CrashLoopBackOff: " + waiting.Waiting.Message,
		},
		"it is running again": {
			state: running,
			last:  &corev1.ContainerStateTerminated{Reason: "Error", ExitCode: 3},
			want:  "container web restarted and is not ready: Liveness probe failed: HTTP 500",
		},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web-1", UID: "u1"}}
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
				Name:                 "web",
				RestartCount:         2,
				State:                tc.state,
				LastTerminationState: corev1.ContainerState{Terminated: tc.last},
			}}
			s := statetest.New(t, eventAbout(pod, "Unhealthy", "Liveness probe failed: HTTP 500"))
			if tc.killed {
				killing := eventAbout(pod, "Killing", "Container web failed liveness probe, will be restarted")
				statetest.Put(t, s, killing)
			}
			if got := notReadyReason(s.View(), pod); got != tc.want {
				t.Errorf("got  %s\nwant %s", got, tc.want)
			}
		})
	}
}

func eventAbout(pod *corev1.Pod, reason, message string) *corev1.Event {
	return &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web-1." + reason},
		Reason:     reason,
		Message:    message,
		InvolvedObject: corev1.ObjectReference{
			Kind:      "Pod",
			Namespace: "default",
			Name:      pod.Name,
			UID:       pod.UID,
		},
	}
}

func TestReasonOmitsProbeOutput(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web-1", UID: "u1"}}
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "web", State: running}}
	s := statetest.New(t, eventAbout(pod, "Unhealthy", "Readiness probe failed: db://u:hunter2@db"))
	if got, want := notReadyReason(s.View(), pod), "running, not ready: Readiness probe failed"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestKilledByProbeReadsActionOrLegacyMessage(t *testing.T) {
	const legacy = "Container web failed liveness probe, will be restarted"
	for name, tc := range map[string]struct {
		action, message string
		want            bool
	}{
		"action, any message":      {"RestartAfterFailedProbe", "reworded", true},
		"old agent":                {"", legacy, true},
		"old agent, another cause": {"", "Stopping container web", false},
		"another action":           {"Other", legacy, false},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web-1", UID: "u1"}}
			killing := eventAbout(pod, "Killing", tc.message)
			killing.Action = tc.action
			if got := tables.KilledByProbe(statetest.New(t, killing).View(), pod); got != tc.want {
				t.Errorf("KilledByProbe = %t, want %t", got, tc.want)
			}
		})
	}
}
