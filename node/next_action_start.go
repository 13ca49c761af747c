package node

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// nextStartAction finds the container to start next and returns the action it needs: pull its image, create a sandbox,
// or start it. An image that cannot be pulled blocks only the containers that use it and any containers that wait for
// them.
func nextStartAction(d desiredState, o *observedState) action {
	c, wakeAt := nextContainerToStart(d, o)
	if deadline, _ := activeDeadline(d, o); !deadline.IsZero() {
		wakeAt = times.Sooner(wakeAt, deadline)
	}
	if c == nil {
		return action{Verb: idle, WakeAt: wakeAt}
	}
	n := nextAttempt(o, c.Name)
	switch {
	case !imagePresent(o, c) && restartable(d.Pod, o, c) == nil:
		return action{Verb: pullImage, Container: c.Name, Attempt: n}
	case o.Sandbox.Running:
		return action{Verb: startContainer, Container: c.Name, Attempt: n}
	case o.SandboxFailure.inBackoff(o.Now):
		return action{Verb: idle, WakeAt: times.Sooner(wakeAt, o.SandboxFailure.RetryAt)}
	default:
		return action{Verb: createSandbox}
	}
}

// imagePresent reports whether the image was pulled or found specifically for the container's next instance.
func imagePresent(o *observedState, c *corev1.Container) bool {
	i := o.container(c.Name).Image
	return i.Ref == c.Image && i.Attempt == nextAttempt(o, c.Name)
}

// nextAttempt returns the number of the next instance. A container that was created but never started keeps its number.
func nextAttempt(o *observedState, name string) int {
	if last := o.latest(name); last != nil {
		if last.State == runtime.Created {
			return last.Attempt
		}
		return last.Attempt + 1
	}
	if known := findContainerStatus(&o.LastStatus, name); known != nil && known.ContainerID != "" {
		return int(known.RestartCount) + 1
	}
	return 0
}

// nextContainerToStart returns the container to start now. If there is none, it returns nil and the time to check
// again. A zero time means that no later check is needed.
func nextContainerToStart(d desiredState, o *observedState) (*corev1.Container, time.Time) {
	var wakeAt time.Time
	initialized := appContainersStarted(d, o)
	runsToCompletion := d.Pod.Spec.RestartPolicy == corev1.RestartPolicyNever ||
		d.Pod.Spec.RestartPolicy == corev1.RestartPolicyOnFailure
	if runsToCompletion && !initialized && !anyWantsStart(d, o) {
		return nil, wakeAt // containers that outlived their sandbox may run to completion
	}
	for i := range d.Pod.Spec.InitContainers {
		c := &d.Pod.Spec.InitContainers[i]
		last := o.latest(c.Name)
		if initialized && !podstatus.IsSidecar(c) || initDone(d.Pod, o, c, last) {
			continue
		}
		if !last.alive() || !o.inCurrentSandbox(last) {
			startAt := earliestStart(o, c)
			if !startAt.After(o.Now) {
				return c, time.Time{}
			}
			wakeAt = times.Sooner(wakeAt, startAt)
		}
		if !initialized {
			return nil, wakeAt
		}
	}
	for i := range d.Pod.Spec.Containers {
		c := &d.Pod.Spec.Containers[i]
		if !wantsStart(d, o, o.latest(c.Name)) {
			continue
		}
		startAt := earliestStart(o, c)
		if !startAt.After(o.Now) {
			return c, time.Time{}
		}
		wakeAt = times.Sooner(wakeAt, startAt)
	}
	return nil, wakeAt
}

// appContainersStarted reports whether initialization is over: an app container was started in this sandbox.
func appContainersStarted(d desiredState, o *observedState) bool {
	for i := range d.Pod.Spec.Containers {
		if o.inCurrentSandbox(o.latest(d.Pod.Spec.Containers[i].Name)) {
			return true
		}
	}
	return false
}

func anyWantsStart(d desiredState, o *observedState) bool {
	for i := range d.Pod.Spec.Containers {
		if wantsStart(d, o, o.latest(d.Pod.Spec.Containers[i].Name)) {
			return true
		}
	}
	return false
}

// initDone reports whether the containers after an init container may start.
func initDone(pod *corev1.Pod, o *observedState, c *corev1.Container, last *containerInstance) bool {
	if !o.inCurrentSandbox(last) {
		return false
	}
	if podstatus.IsSidecar(c) {
		h := o.healthOf(last)
		return last.alive() && h.Started && (h.Ready || !optionsOf(pod, c.Name).AwaitReady)
	}
	return last.State == runtime.Exited && last.ExitCode == 0
}

// wantsStart reports whether an app container should be running but is not.
func wantsStart(d desiredState, o *observedState, last *containerInstance) bool {
	switch {
	case last == nil:
		return true
	case last.State == runtime.Created:
		return !optionsOf(d.Pod, last.Name).CreateOnly
	case last.alive():
		return !o.inCurrentSandbox(last) && d.Pod.Spec.RestartPolicy != corev1.RestartPolicyNever
	default:
		return shouldRestart(d.Pod, last) && !staysExited(d, o, last)
	}
}

// earliestStart returns when a container that should run may start, given its back-off and earlier failures.
func earliestStart(o *observedState, c *corev1.Container) time.Time {
	state := o.container(c.Name)
	var startAt time.Time
	if state.Failure.inBackoff(o.Now) {
		startAt = nextStatusChange(state.Failure, o.Now)
	}
	last := o.latest(c.Name)
	if last == nil || last.State != runtime.Exited || o.removedExternally(last) || specChanged(last, c) {
		return startAt
	}
	if end := last.exitedAt().Add(state.Backoff.delayAfter(last.runDuration())); end.After(startAt) {
		return end
	}
	return startAt
}

// runDuration returns how long a container instance ran, or 0 if it is still running or never started.
func (inst *containerInstance) runDuration() time.Duration {
	if inst.Started.IsZero() || inst.Finished.IsZero() {
		return 0
	}
	return inst.Finished.Sub(inst.Started)
}

// nextStatusChange returns when a failure's back-off expires, or when its reason changes to ImagePullBackOff if that is
// earlier.
func nextStatusChange(failure syncFailure, now time.Time) time.Time {
	if changesAt := failure.Since.Add(errImagePullDuration); failure.Reason == reasonErrImagePull &&
		changesAt.After(now) {
		return times.Sooner(changesAt, failure.RetryAt)
	}
	return failure.RetryAt
}
