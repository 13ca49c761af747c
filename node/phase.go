package node

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/session"
	"github.com/mainstay-cluster/mainstay/object"
)

// setPhase derives the Pod's phase from its containers. A Pod that has ended stays in its phase.
func setPhase(s *corev1.PodStatus, d desired, o *observed) {
	s.Phase = phaseOf(s, d, o)
	switch {
	case object.FinalPhase(o.Last.Phase):
		s.Phase = o.Last.Phase
	case o.anyAlive(): // Controllers replace a Pod that has ended, and the two must not run side by side.
		if object.FinalPhase(s.Phase) { // Only sidecars are left.
			s.Phase = unfinishedPhase(d, o)
		}
	case o.Evicted != "":
		s.Phase = corev1.PodFailed
		s.Reason, s.Message = reasonEvicted, o.Evicted
		return
	case overdue(d, o):
		s.Phase = corev1.PodFailed
		s.Reason, s.Message = reasonDeadline, messageDeadline
		return
	}
	if s.Phase == o.Last.Phase {
		s.Reason, s.Message = o.Last.Reason, o.Last.Message
	}
}

// unfinishedPhase returns the phase of a Pod that only waits for its sidecars to stop.
func unfinishedPhase(d desired, o *observed) corev1.PodPhase {
	if appHasRun(d, o) {
		return corev1.PodRunning
	}
	return corev1.PodPending
}

// overdue reports whether the Pod's deadline has passed before its app containers had ended for good. Exit codes do not
// show this: a container that is stopped may exit with 0.
func overdue(d desired, o *observed) bool {
	at, over := deadline(d, o)
	return over && slices.ContainsFunc(d.Pod.Spec.Containers, func(c corev1.Container) bool {
		last := o.latest(c.Name)
		return last == nil || last.State != runtime.Exited || restarts(d.Pod, last) || !last.endedAt().Before(at)
	})
}

// phaseOf returns the phase that the containers alone suggest.
func phaseOf(s *corev1.PodStatus, d desired, o *observed) corev1.PodPhase {
	if initFailed(d, o) {
		return corev1.PodFailed
	}
	waits := !initialized(s, d, o)
	running := 0
	ended := 0
	succeeded := 0
	for i := range s.ContainerStatuses {
		c := &s.ContainerStatuses[i]
		end := c.State.Terminated
		if c.State.Waiting != nil {
			end = c.LastTerminationState.Terminated
		}
		switch {
		case c.State.Running != nil:
			running++
		case end == nil:
			waits = true
		default:
			ended++
			if end.ExitCode == 0 {
				succeeded++
			}
		}
	}
	switch {
	case waits:
		return corev1.PodPending
	case running > 0, !d.stop() && !finished(d, o):
		return corev1.PodRunning
	case ended == succeeded:
		return corev1.PodSucceeded
	default:
		return corev1.PodFailed
	}
}

// initialized reports whether every init container has completed, or started in the case of a sidecar. That is implied
// if an app container has run.
func initialized(s *corev1.PodStatus, d desired, o *observed) bool {
	return appHasRun(d, o) || len(incomplete(s, d)) == 0
}

// appHasRun reports whether an app container was ever started, in this sandbox or an earlier one.
func appHasRun(d desired, o *observed) bool {
	return slices.ContainsFunc(d.Pod.Spec.Containers, func(c corev1.Container) bool {
		last := o.latest(c.Name)
		return last != nil && !last.Started.IsZero()
	})
}

// incomplete names the init containers that have not completed, and the sidecars that have not started.
func incomplete(s *corev1.PodStatus, d desired) []string {
	var list []string
	for i := range d.Pod.Spec.InitContainers {
		c := &d.Pod.Spec.InitContainers[i]
		cs := &s.InitContainerStatuses[i]
		done := cs.Ready
		if object.Sidecar(c) {
			done = ptr.Deref(cs.Started, false)
		}
		if !done {
			list = append(list, c.Name)
		}
	}
	return list
}

// setConditions sets the conditions that the agent owns and keeps all others.
func setConditions(s *corev1.PodStatus, d desired, o *observed) {
	for _, c := range o.Last.Conditions {
		if !ours(c.Type) {
			s.Conditions = append(s.Conditions, c)
		}
	}
	ready := containersReady(s, d)
	podReady := ready
	podReady.Type = corev1.PodReady
	own := []corev1.PodCondition{
		{Type: corev1.PodReadyToStartContainers, Status: truth(o.Sandbox.Running)},
		podInitialized(s, d, o),
		podReady,
		ready,
		{Type: corev1.PodScheduled, Status: corev1.ConditionTrue}, // or it would not be here
	}
	for _, c := range append(own, resizeConditions(d, o)...) {
		c.ObservedGeneration = d.Pod.Generation
		c.LastTransitionTime = transition(o, c)
		s.Conditions = append(s.Conditions, c)
	}
}

// ours reports whether the agent owns a condition.
func ours(t corev1.PodConditionType) bool {
	switch t {
	case corev1.PodScheduled, corev1.PodReadyToStartContainers, corev1.PodInitialized,
		corev1.ContainersReady, corev1.PodReady, corev1.PodResizePending, corev1.PodResizeInProgress,
		session.Modified:
		return true
	default:
		return false
	}
}

// truth returns a condition's status for b.
func truth(b bool) corev1.ConditionStatus {
	if b {
		return corev1.ConditionTrue
	}
	return corev1.ConditionFalse
}

// transition returns when a condition changed to its status.
func transition(o *observed, c corev1.PodCondition) metav1.Time {
	for _, before := range o.Last.Conditions {
		if before.Type == c.Type && before.Status == c.Status {
			return before.LastTransitionTime
		}
	}
	return metav1.NewTime(o.Now.Truncate(time.Second))
}

func podInitialized(s *corev1.PodStatus, d desired, o *observed) corev1.PodCondition {
	c := corev1.PodCondition{Type: corev1.PodInitialized, Status: corev1.ConditionTrue}
	if s.Phase == corev1.PodSucceeded {
		c.Reason = reasonPodCompleted
		return c
	}
	if !initialized(s, d, o) {
		c.Status, c.Reason = corev1.ConditionFalse, reasonNotInitialized
		c.Message = "containers with incomplete status: " + names(incomplete(s, d))
	}
	return c
}

func containersReady(s *corev1.PodStatus, d desired) corev1.PodCondition {
	c := corev1.PodCondition{Type: corev1.ContainersReady, Status: corev1.ConditionFalse}
	var unready []string
	for i := range d.Pod.Spec.InitContainers {
		if object.Sidecar(&d.Pod.Spec.InitContainers[i]) && !s.InitContainerStatuses[i].Ready {
			unready = append(unready, d.Pod.Spec.InitContainers[i].Name)
		}
	}
	for i := range s.ContainerStatuses {
		if !s.ContainerStatuses[i].Ready {
			unready = append(unready, s.ContainerStatuses[i].Name)
		}
	}
	switch {
	case s.Phase == corev1.PodSucceeded:
		c.Reason = reasonPodCompleted
	case s.Phase == corev1.PodFailed:
		c.Reason = reasonPodFailed
	case len(unready) > 0:
		c.Reason, c.Message = reasonNotReady, "containers with unready status: "+names(unready)
	default:
		c.Status = corev1.ConditionTrue
	}
	return c
}
