// Package podproblem says why a Pod does not run, from its status alone. Start at PodProblem.
package podproblem

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// PodProblem describes why a Pod is not Ready. The zero value means that nothing is wrong with it.
type PodProblem struct {
	Severity     Severity
	Reason       string // in the words of its reader, such as Unschedulable or OOMKilled; may be empty
	Message      string
	Output       string // what the container wrote when it exited; only for users who may read its log
	CrashLooping bool   // the container is in a crash loop, waiting to be restarted
	Restarts     int32  // restart count of the affected container
}

// Summary returns reason and message as one string; "" if there is neither.
func (p PodProblem) Summary() string {
	if p.Reason == "" || p.Message == "" {
		return p.Reason + p.Message
	}
	return p.Reason + ": " + p.Message
}

// Severity orders the problems of Pods, so that a workload can report its worst Pod.
type Severity int

// Severities, from least to most severe.
const (
	Healthy     Severity = iota
	Starting             // nothing has gone wrong yet
	NotReady             // the Pod is running but not Ready
	Unscheduled          // the Pod cannot be scheduled
	Broken               // the Pod cannot run, or keeps crashing
)

// CrashLoop is the waiting reason of a container whose restarts are being backed off.
const CrashLoop = "CrashLoopBackOff"

// MayStillRun is True for a Pod on an unreachable node that is overdue for replacement, but cannot be replaced. The
// message says what to do. The node's next report removes the condition.
const MayStillRun corev1.PodConditionType = "MayStillRun"

// DiagnosePod finds out why a Pod is not Ready. It reports the first container with the most severe problem.
func DiagnosePod(pod *corev1.Pod) PodProblem {
	if c := podstatus.PodCondition(pod, MayStillRun); c.Status == corev1.ConditionTrue {
		return PodProblem{Severity: Broken, Message: c.Message}
	}
	if podstatus.PodReady(pod) || pod.DeletionTimestamp != nil || pod.Status.Phase == corev1.PodSucceeded {
		return PodProblem{}
	}
	if c := podstatus.PodCondition(pod, corev1.PodScheduled); c.Status == corev1.ConditionFalse {
		return PodProblem{Severity: Unscheduled, Reason: c.Reason, Message: c.Message}
	}
	var worst PodProblem
	if c := dockeropts.StoppedContainer(pod); c != nil {
		worst = diagnoseStopped(pod, c)
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if problem := diagnoseContainer(pod, &c); problem.Severity > worst.Severity {
			worst = problem
		}
	}
	switch {
	case worst.Severity > Healthy:
		return worst
	case pod.Status.Phase == corev1.PodFailed:
		return PodProblem{Severity: Broken, Message: cmp.Or(pod.Status.Message, pod.Status.Reason)}
	case pod.Status.Phase == corev1.PodRunning:
		return PodProblem{Severity: NotReady}
	}
	return PodProblem{Severity: Starting}
}

// ContainerTitle names a container of a Pod in a message. That of a Compose service has the service's own name.
func ContainerTitle(pod *corev1.Pod, container string) string {
	service := pod.Labels[object.ComposeServiceLabel]
	if service != "" && strings.NewReplacer("_", "-", ".", "-").Replace(strings.ToLower(service)) == container {
		return "container " + service
	}
	return "container " + container
}

func diagnoseContainer(pod *corev1.Pod, c *corev1.ContainerStatus) PodProblem {
	last := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
	waiting := c.State.Waiting
	switch {
	case IsCrashing(c) && last != nil:
		nodeMessage, output := containeroutput.SplitMessage(last)
		exited := fmt.Sprintf("%s exited with code %d", ContainerTitle(pod, c.Name), last.ExitCode)
		problem := PodProblem{
			Severity:     Broken,
			Reason:       wording.For(pod).Reason(last.Reason),
			Message:      cmp.Or(nodeMessage, exited),
			Output:       output,
			CrashLooping: waiting != nil,
			Restarts:     c.RestartCount,
		}
		if last.Reason == "Error" { // says nothing that the exit code does not
			problem.Reason = ""
		}
		return problem
	case waiting != nil && !isStartupReason(waiting.Reason):
		return PodProblem{Severity: Broken, Reason: wording.For(pod).Reason(waiting.Reason), Message: waiting.Message}
	case c.State.Running != nil && !c.Ready && c.RestartCount > 0:
		return PodProblem{
			Severity: NotReady,
			Message:  ContainerTitle(pod, c.Name) + " restarted and is not ready",
			Restarts: c.RestartCount,
		}
	}
	return PodProblem{}
}

// diagnoseStopped describes the result of StoppedContainer.
func diagnoseStopped(pod *corev1.Pod, c *corev1.ContainerStatus) PodProblem {
	problem := diagnoseContainer(pod, c)
	problem.Severity = Broken
	problem.Message = cmp.Or(problem.Message, ContainerTitle(pod, c.Name)+" exited with code 0")
	problem.Message += " and is not restarted"
	return problem
}

// IsCrashing reports whether a container is in a crash loop or has exited with an error.
func IsCrashing(c *corev1.ContainerStatus) bool {
	if c.State.Waiting != nil {
		return c.State.Waiting.Reason == CrashLoop
	}
	return c.State.Terminated != nil && c.State.Terminated.ExitCode != 0
}

// isStartupReason reports whether a waiting reason is a normal part of a container's start.
func isStartupReason(reason string) bool {
	return reason == "" || reason == "ContainerCreating" || reason == "PodInitializing" ||
		reason == dockeropts.RequestingVolume || reason == provision.StoppedForCopy ||
		strings.HasPrefix(reason, overlap.ReasonPrefix)
}
