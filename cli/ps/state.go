package ps

import (
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// State says what the containers of a service do. If they differ, it is that of the newest one that is not running.
type State string

// The states.
const (
	Running    State = "running"
	NotReady   State = "not ready" // it runs, but its healthcheck has not passed
	Restarting State = "restarting"
	Waiting    State = "waiting" // for an image, a node or another service
	Exited     State = "exited"
	Scheduled  State = "scheduled"
	Stopped    State = "stopped" // it has no replicas
)

// observe sets all that the Pods of a workload say about one of their containers. The oldest Pod comes first.
func (s *Service) observe(workload object.Object, container string, pods []*corev1.Pod, now time.Time) {
	s.State, s.ExitCode = stateWithoutPods(workload)
	current := slices.DeleteFunc(slices.Clone(pods), podstatus.PodFinished)
	if len(current) == 0 && len(pods) > 0 {
		current = pods[len(pods)-1:]
	}
	for i, pod := range current {
		status := statusOf(pod, container)
		state, code := stateOf(pod, status)
		s.Restarts += status.RestartCount
		if state == Running || s.Running == 0 {
			s.traced, s.Created = pod, &pod.CreationTimestamp
		}
		if state == Running {
			s.Running++
		}
		if i == 0 || state != Running {
			s.State, s.ExitCode = state, code
		}
	}
	s.Containers = len(current)
	if cronJob, ok := workload.(*batchv1.CronJob); ok {
		s.NextRun = cronspec.NextRun(cronJob, now)
		if !s.NextRun.IsZero() && (s.State == Exited || s.State == Stopped) {
			s.State, s.traced = Scheduled, workload
		}
	}
}

func stateWithoutPods(workload object.Object) (_ State, exitCode *int32) {
	job, isJob := workload.(*batchv1.Job)
	switch {
	case object.KindOf(workload).Workload == nil: // a standalone Pod
	case isJob && job.Status.CompletionTime != nil:
		return Exited, new(int32(0))
	case isJob && object.JobFinished(job):
		return Exited, nil
	case isJob, object.KindOf(workload).Workload.Rollout(workload).Desired > 0:
		return Waiting, nil
	}
	return Stopped, nil
}

func statusOf(pod *corev1.Pod, container string) corev1.ContainerStatus {
	for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if status.Name == container {
			return status
		}
	}
	return corev1.ContainerStatus{}
}

// stateOf takes readiness from the Pod, which also loses it when its node is down.
func stateOf(pod *corev1.Pod, status corev1.ContainerStatus) (_ State, exitCode *int32) {
	switch last := status.LastTerminationState.Terminated; {
	case status.State.Running != nil && podstatus.PodReady(pod):
		return Running, nil
	case status.State.Running != nil:
		return NotReady, nil
	case status.State.Terminated != nil:
		return Exited, &status.State.Terminated.ExitCode
	case last != nil:
		return Restarting, &last.ExitCode
	}
	return Waiting, nil
}

func (s *Service) stateText(now time.Time) string {
	text := string(s.State)
	switch {
	case s.State == Scheduled && s.ExitCode != nil:
		return fmt.Sprintf("runs %s; last exited (%d)", output.Ago(s.NextRun, now), *s.ExitCode)
	case s.State == Scheduled:
		return "runs " + output.Ago(s.NextRun, now)
	case s.ExitCode != nil:
		text += fmt.Sprintf(" (%d)", *s.ExitCode)
	}
	switch {
	case s.Containers <= 1:
		return text
	case s.Running == 0 || s.Running == s.Containers:
		return fmt.Sprintf("%d %s", s.Containers, text)
	}
	return fmt.Sprintf("%d running, %d %s", s.Running, s.Containers-s.Running, text)
}

func (s *Service) needsAttention() bool {
	return ptr.Deref(s.ExitCode, 0) != 0 || slices.Contains([]State{NotReady, Restarting, Waiting}, s.State)
}
