package node

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// setPhase derives the Pod's phase from its containers. A Pod that has terminated stays in its phase.
func setPhase(s *corev1.PodStatus, d desiredState, o *observedState) {
	s.Phase = phaseOf(s, d, o)
	switch {
	case podstatus.IsTerminalPhase(o.LastStatus.Phase):
		s.Phase = o.LastStatus.Phase
	case o.anyAlive(): // A terminated Pod is replaced, and must not run alongside its replacement.
		if podstatus.IsTerminalPhase(s.Phase) { // Only sidecars are left.
			s.Phase = unfinishedPhase(d, o)
		}
	case o.Eviction.Message != "":
		s.Phase = corev1.PodFailed
		s.Reason, s.Message = o.evictedReason(), o.Eviction.Message
		return
	case deadlineExceeded(d, o):
		s.Phase = corev1.PodFailed
		s.Reason, s.Message = reasonDeadline, messageDeadline
		return
	}
	if s.Phase == o.LastStatus.Phase {
		s.Reason, s.Message = o.LastStatus.Reason, o.LastStatus.Message
	}
}

// unfinishedPhase returns the phase of a Pod that is only waiting for its sidecars to stop.
func unfinishedPhase(d desiredState, o *observedState) corev1.PodPhase {
	if appHasRun(d, o) {
		return corev1.PodRunning
	}
	return corev1.PodPending
}

// deadlineExceeded reports whether the Pod's deadline passed before its app containers had exited permanently. Exit
// codes do not show this: a container that is stopped may exit with 0.
func deadlineExceeded(d desiredState, o *observedState) bool {
	deadline, expired := activeDeadline(d, o)
	return expired && slices.ContainsFunc(d.Pod.Spec.Containers, func(c corev1.Container) bool {
		last := o.latest(c.Name)
		return last == nil || last.State != runtime.Exited || shouldRestart(d.Pod, last) ||
			!last.exitedAt().Before(deadline)
	})
}

// phaseOf returns the phase that the containers alone suggest.
func phaseOf(s *corev1.PodStatus, d desiredState, o *observedState) corev1.PodPhase {
	if initFailed(d, o) {
		return corev1.PodFailed
	}
	waiting := !initialized(s, d, o)
	running := 0
	terminated := 0
	succeeded := 0
	for i := range s.ContainerStatuses {
		c := &s.ContainerStatuses[i]
		termination := c.State.Terminated
		if c.State.Waiting != nil {
			termination = c.LastTerminationState.Terminated
		}
		switch {
		case c.State.Running != nil:
			running++
		case termination == nil:
			waiting = true
		default:
			terminated++
			if termination.ExitCode == 0 {
				succeeded++
			}
		}
	}
	switch {
	case waiting:
		return corev1.PodPending
	case running > 0, !d.terminating() && !podFinished(d, o):
		return corev1.PodRunning
	case terminated == succeeded:
		return corev1.PodSucceeded
	default:
		return corev1.PodFailed
	}
}

// initialized reports whether every init container has completed, or started in the case of a sidecar. If an app
// container has run, the Pod counts as initialized.
func initialized(s *corev1.PodStatus, d desiredState, o *observedState) bool {
	return appHasRun(d, o) || len(incompleteInitContainers(s, d)) == 0
}

// appHasRun reports whether an app container was ever started, in this sandbox or an earlier one.
func appHasRun(d desiredState, o *observedState) bool {
	return slices.ContainsFunc(d.Pod.Spec.Containers, func(c corev1.Container) bool {
		last := o.latest(c.Name)
		return last != nil && !last.Started.IsZero()
	})
}

// incompleteInitContainers names the init containers that have not completed, and the sidecars that have not started.
func incompleteInitContainers(s *corev1.PodStatus, d desiredState) []string {
	var list []string
	for i := range d.Pod.Spec.InitContainers {
		c := &d.Pod.Spec.InitContainers[i]
		cs := &s.InitContainerStatuses[i]
		done := cs.Ready
		if podstatus.IsSidecar(c) {
			done = ptr.Deref(cs.Started, false) && (cs.Ready || !optionsOf(d.Pod, c.Name).AwaitReady)
		}
		if !done {
			list = append(list, c.Name)
		}
	}
	return list
}

// setConditions sets the conditions that the agent owns and keeps all others.
func setConditions(s *corev1.PodStatus, d desiredState, o *observedState) {
	for _, c := range o.LastStatus.Conditions {
		if !o.ownsCondition(c.Type) {
			s.Conditions = append(s.Conditions, c)
		}
	}
	ready := containersReadyCondition(s, d)
	podReady := ready
	podReady.Type = corev1.PodReady
	if o.CopyStop && podReady.Status == corev1.ConditionFalse {
		podReady.Reason = provision.StoppedForCopy
	}
	if ready.Status == corev1.ConditionTrue && isUnproven(d.Pod, o) {
		ready.Reason = uptime.ReasonJustStarted
	}
	own := []corev1.PodCondition{
		{Type: corev1.PodReadyToStartContainers, Status: conditionStatus(o.Sandbox.Running)},
		initializedCondition(s, d, o),
		podReady,
		ready,
		{Type: corev1.PodScheduled, Status: corev1.ConditionTrue}, // implied: the Pod is on this node
	}
	if isServedByCompose(d, o) {
		own = append(own, corev1.PodCondition{Type: dockeropts.ServedByCompose, Status: corev1.ConditionTrue})
	}
	for _, c := range slices.Concat(own, resizeConditions(d, o)) {
		c.ObservedGeneration = d.Pod.Generation
		c.LastTransitionTime = transitionTime(o, c)
		s.Conditions = append(s.Conditions, c)
	}
}

// isServedByCompose reports whether the sandbox or a container waits until Compose's containers are stopped.
func isServedByCompose(d desiredState, o *observedState) bool {
	for c := range containers(d.Pod) {
		if o.container(c.Name).Failure.ServedByCompose {
			return true
		}
	}
	return !o.Sandbox.Running && o.SandboxFailure.ServedByCompose
}

// ownsCondition reports whether the agent owns a condition.
func (o *observedState) ownsCondition(t corev1.PodConditionType) bool {
	switch t {
	case corev1.PodScheduled, corev1.PodReadyToStartContainers, corev1.PodInitialized,
		corev1.ContainersReady, corev1.PodReady, corev1.PodResizePending, corev1.PodResizeInProgress,
		dockeropts.ServedByCompose:
		return true
	default:
		return slices.Contains(o.HookConditions, t)
	}
}

// conditionStatus returns a condition's status for b.
func conditionStatus(b bool) corev1.ConditionStatus {
	if b {
		return corev1.ConditionTrue
	}
	return corev1.ConditionFalse
}

// transitionTime returns when a condition changed to its status.
func transitionTime(o *observedState, c corev1.PodCondition) metav1.Time {
	for _, before := range o.LastStatus.Conditions {
		if before.Type == c.Type && before.Status == c.Status {
			return before.LastTransitionTime
		}
	}
	return metav1.NewTime(o.Now.Truncate(time.Second))
}

func initializedCondition(s *corev1.PodStatus, d desiredState, o *observedState) corev1.PodCondition {
	c := corev1.PodCondition{Type: corev1.PodInitialized, Status: corev1.ConditionTrue}
	if s.Phase == corev1.PodSucceeded {
		c.Reason = reasonPodCompleted
		return c
	}
	if !initialized(s, d, o) {
		c.Status, c.Reason = corev1.ConditionFalse, reasonNotInitialized
		c.Message = "containers with incomplete status: " + formatNames(incompleteInitContainers(s, d))
	}
	return c
}

func containersReadyCondition(s *corev1.PodStatus, d desiredState) corev1.PodCondition {
	c := corev1.PodCondition{Type: corev1.ContainersReady, Status: corev1.ConditionFalse}
	var unready []string
	for i := range d.Pod.Spec.InitContainers {
		if podstatus.IsSidecar(&d.Pod.Spec.InitContainers[i]) && !s.InitContainerStatuses[i].Ready {
			unready = append(unready, d.Pod.Spec.InitContainers[i].Name)
		}
	}
	for i := range s.ContainerStatuses {
		if !s.ContainerStatuses[i].Ready && !dockeropts.HasCompleted(d.Pod, &s.ContainerStatuses[i]) {
			unready = append(unready, s.ContainerStatuses[i].Name)
		}
	}
	switch {
	case s.Phase == corev1.PodSucceeded:
		c.Reason = reasonPodCompleted
	case s.Phase == corev1.PodFailed:
		c.Reason = reasonPodFailed
	case len(unready) > 0:
		c.Reason, c.Message = reasonNotReady, "containers with unready status: "+formatNames(unready)
	default:
		c.Status = corev1.ConditionTrue
	}
	return c
}
