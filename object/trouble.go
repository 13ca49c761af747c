package object

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Trouble describes why a Pod is not Ready. The zero value means that nothing is wrong with it.
type Trouble struct {
	Severity Severity
	Reason   string // in one word, such as Unschedulable or OOMKilled; may be empty
	Message  string
	Looping  bool  // the container is in a crash loop, waiting to be restarted
	Restarts int32 // restart count of the affected container
}

// Why returns reason and message as one text; "" if there is neither.
func (t Trouble) Why() string {
	if t.Reason == "" || t.Message == "" {
		return t.Reason + t.Message
	}
	return t.Reason + ": " + t.Message
}

// Severity orders Troubles, so that a workload can report its worst Pod.
type Severity int

// Severities, from harmless to bad.
const (
	Fine        Severity = iota
	Starting             // nothing has gone wrong yet
	NotReady             // it runs, and is not Ready
	Unscheduled          // no node has room for it
	Broken               // it cannot run, or keeps crashing
)

// CrashLoop is the waiting reason of a container whose restarts are being backed off.
const CrashLoop = "CrashLoopBackOff"

// MayStillRun is True for a terminating Pod on a silent node, if its replacement must wait until it is certainly gone.
// The message says what to do. The node's next report removes the condition.
const MayStillRun corev1.PodConditionType = "MayStillRun"

// PodTrouble finds out why a Pod is not Ready. Of several containers, the first that is Broken counts.
func PodTrouble(pod *corev1.Pod) Trouble {
	if c := PodCondition(pod, MayStillRun); c.Status == corev1.ConditionTrue {
		return Trouble{Severity: Broken, Message: c.Message}
	}
	if PodReady(pod) || pod.DeletionTimestamp != nil || pod.Status.Phase == corev1.PodSucceeded {
		return Trouble{}
	}
	if c := PodCondition(pod, corev1.PodScheduled); c.Status == corev1.ConditionFalse {
		return Trouble{Severity: Unscheduled, Reason: c.Reason, Message: c.Message}
	}
	var worst Trouble
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if trouble := containerTrouble(&c); trouble.Severity > worst.Severity {
			worst = trouble
		}
	}
	switch {
	case worst.Severity > Fine:
		return worst
	case pod.Status.Phase == corev1.PodFailed:
		return Trouble{Severity: Broken, Message: cmp.Or(pod.Status.Message, pod.Status.Reason)}
	case pod.Status.Phase == corev1.PodRunning:
		return Trouble{Severity: NotReady}
	}
	return Trouble{Severity: Starting}
}

func containerTrouble(c *corev1.ContainerStatus) Trouble {
	last := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
	waiting := c.State.Waiting
	switch {
	case KeepsEnding(c) && last != nil:
		trouble := Trouble{
			Severity: Broken,
			Reason:   last.Reason,
			Message:  cmp.Or(last.Message, fmt.Sprintf("container %s exited with code %d", c.Name, last.ExitCode)),
			Looping:  waiting != nil,
			Restarts: c.RestartCount,
		}
		if last.Reason == "Error" { // says nothing that the exit code does not
			trouble.Reason = ""
		}
		return trouble
	case waiting != nil && !isRoutine(waiting.Reason):
		return Trouble{Severity: Broken, Reason: waiting.Reason, Message: waiting.Message}
	case c.State.Running != nil && !c.Ready && c.RestartCount > 0:
		return Trouble{
			Severity: NotReady,
			Message:  fmt.Sprintf("container %s was started again and is not ready", c.Name),
			Restarts: c.RestartCount,
		}
	}
	return Trouble{}
}

// KeepsEnding reports whether a container is in a crash loop or has exited with an error.
func KeepsEnding(c *corev1.ContainerStatus) bool {
	if c.State.Waiting != nil {
		return c.State.Waiting.Reason == CrashLoop
	}
	return c.State.Terminated != nil && c.State.Terminated.ExitCode != 0
}

// isRoutine reports whether a waiting reason is a normal part of a container's start.
func isRoutine(reason string) bool {
	return reason == "" || reason == "ContainerCreating" || reason == "PodInitializing"
}
