package health

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	reasonRestarted = "Restarted"
	// restartGrace is how long a host may take to come back after a shutdown, and its Pods to start after a boot.
	restartGrace = 10 * time.Minute
	// restartRecheckInterval applies during that time after a boot. Watching all Pods of a node would cost more.
	restartRecheckInterval = time.Second
)

// shutdownDeadline returns until when a node that has announced its shutdown may only be restarting, or the zero time.
func shutdownDeadline(node *corev1.Node) time.Time {
	if c := object.NodeCondition(node, nodestate.NodeBooted); c.Status == corev1.ConditionFalse {
		return c.LastTransitionTime.Add(restartGrace)
	}
	return time.Time{}
}

// recentBoot returns when a node has booted. ok is false if that is too long ago to explain anything.
func recentBoot(node *corev1.Node, now time.Time) (at time.Time, ok bool) {
	c := object.NodeCondition(node, nodestate.NodeBooted)
	at = c.LastTransitionTime.Time
	return at, c.Status == corev1.ConditionTrue && now.Sub(at).Abs() < restartGrace
}

// isStartingAfterBoot reports whether a Pod is not ready only because its node's restart has ended its containers.
func isStartingAfterBoot(pod *corev1.Pod, boot time.Time) bool {
	isStopped := podstatus.PodFinished(pod) || dockeropts.StoppedContainer(pod) != nil
	if podstatus.PodReady(pod) || isStopped || pod.DeletionTimestamp != nil {
		return false
	}
	hasEndedSince := func(c corev1.ContainerStatus) bool {
		last := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
		return last != nil && last.StartedAt.After(boot) && last.ExitCode != 0
	}
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	return pod.CreationTimestamp.Time.Before(boot) && !slices.ContainsFunc(statuses, hasEndedSince)
}

// restartedNode returns the node of a Pod that is starting after its boot, or nil.
func restartedNode(in *inputs, pod *corev1.Pod) *corev1.Node {
	node := in.nodeNamed(pod.Spec.NodeName)
	if node == nil {
		return nil
	}
	if boot, isRecent := recentBoot(node, in.now); !isRecent || !isStartingAfterBoot(pod, boot) {
		return nil
	}
	return node
}

// judgeRestart checks a node that has no other problem. While its Pods are starting after a boot, it is their cause.
func judgeRestart(in *inputs, node *corev1.Node) (v verdict) {
	boot, isRecent := recentBoot(node, in.now)
	if !isRecent {
		return v
	}
	for pod := range state.ListBy(in.view, tables.PodsByNode, node.Name) {
		if isStartingAfterBoot(pod, boot) {
			text := "node " + node.Name + " restarted"
			v = newVerdict(RefOf(node), Progressing, reasonRestarted, text, describeCommand(RefOf(node)))
			v.Since = boot
		}
		if pod.CreationTimestamp.Time.Before(boot) {
			v.recheckAt = in.now.Add(restartRecheckInterval)
		}
	}
	return v
}
