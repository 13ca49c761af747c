package node

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// nextStart finds the container to start next and returns the action it needs: pull its image, create a sandbox, or
// start it. An image that cannot be pulled holds up only the containers that use it and any containers that wait for
// them.
func nextStart(d desired, o *observed) action {
	c, again := due(d, o)
	if at, _ := deadline(d, o); !at.IsZero() {
		again = earlier(again, at)
	}
	if c == nil {
		return action{Verb: idle, Again: again}
	}
	n := nextAttempt(o, c.Name)
	switch {
	case !imagePresent(o, c):
		return action{Verb: pullImage, Container: c.Name, Attempt: n}
	case o.Sandbox.Running:
		return action{Verb: startOne, Container: c.Name, Attempt: n}
	case o.SandboxHold.holds(o.Now):
		return action{Verb: idle, Again: earlier(again, o.SandboxHold.Until)}
	default:
		return action{Verb: makeSandbox}
	}
}

// imagePresent reports whether the image was pulled or found specifically for the container's next attempt.
func imagePresent(o *observed, c *corev1.Container) bool {
	i := o.track(c.Name).Image
	return i.Ref == c.Image && i.Attempt == nextAttempt(o, c.Name)
}

// nextAttempt returns the number of the next attempt. A container that was created but never started keeps its number.
func nextAttempt(o *observed, name string) int {
	if last := o.latest(name); last != nil {
		if last.State == runtime.Created {
			return last.Attempt
		}
		return last.Attempt + 1
	}
	if known := statusOf(&o.Last, name); known != nil && known.ContainerID != "" {
		return int(known.RestartCount) + 1
	}
	return 0
}

// due returns the container to start now. If there is none, it returns nil and when to ask again, zero for never.
func due(d desired, o *observed) (*corev1.Container, time.Time) {
	var again time.Time
	begun := appsBegun(d, o)
	if !begun && !anyWantsStart(d, o) {
		return nil, again // containers that outlived their sandbox may run to completion
	}
	for i := range d.Pod.Spec.InitContainers {
		c := &d.Pod.Spec.InitContainers[i]
		last := o.latest(c.Name)
		if begun && !object.Sidecar(c) || initDone(o, c, last) {
			continue
		}
		if !last.alive() || !o.here(last) {
			at := startsAt(o, c)
			if !at.After(o.Now) {
				return c, time.Time{}
			}
			again = earlier(again, at)
		}
		if !begun {
			return nil, again
		}
	}
	for i := range d.Pod.Spec.Containers {
		c := &d.Pod.Spec.Containers[i]
		if !wantsStart(d, o, o.latest(c.Name)) {
			continue
		}
		at := startsAt(o, c)
		if !at.After(o.Now) {
			return c, time.Time{}
		}
		again = earlier(again, at)
	}
	return nil, again
}

// appsBegun reports whether initialization is over: an app container was started in this sandbox.
func appsBegun(d desired, o *observed) bool {
	for i := range d.Pod.Spec.Containers {
		if o.here(o.latest(d.Pod.Spec.Containers[i].Name)) {
			return true
		}
	}
	return false
}

func anyWantsStart(d desired, o *observed) bool {
	for i := range d.Pod.Spec.Containers {
		if wantsStart(d, o, o.latest(d.Pod.Spec.Containers[i].Name)) {
			return true
		}
	}
	return false
}

// initDone reports whether the containers after an init container may start.
func initDone(o *observed, c *corev1.Container, last *attempt) bool {
	if !o.here(last) {
		return false
	}
	if object.Sidecar(c) {
		return last.alive() && o.healthOf(last).Started
	}
	return last.State == runtime.Exited && last.ExitCode == 0
}

// wantsStart reports whether an app container should run but does not.
func wantsStart(d desired, o *observed, last *attempt) bool {
	switch {
	case last == nil, last.State == runtime.Created:
		return true
	case last.alive():
		return !o.here(last) && d.Pod.Spec.RestartPolicy != corev1.RestartPolicyNever
	default:
		return restarts(d.Pod, last)
	}
}

// startsAt returns when a container that should run may start, given its back-off and earlier failures.
func startsAt(o *observed, c *corev1.Container) time.Time {
	t := o.track(c.Name)
	var at time.Time
	if t.Hold.holds(o.Now) {
		at = shownUntil(t.Hold, o.Now)
	}
	last := o.latest(c.Name)
	if last == nil || last.State != runtime.Exited || o.takenAway(last) || outdated(last, c) {
		return at
	}
	if end := last.endedAt().Add(t.Backoff.wait(last.ran())); end.After(at) {
		return end
	}
	return at
}

// ran returns how long an attempt ran, 0 if it still runs or never did.
func (a *attempt) ran() time.Duration {
	if a.Started.IsZero() || a.Finished.IsZero() {
		return 0
	}
	return a.Finished.Sub(a.Started)
}

// shownUntil returns when a problem ends, or must be shown under another reason.
func shownUntil(p problem, now time.Time) time.Time {
	if changes := p.Since.Add(pullShownAs); p.Reason == reasonErrImagePull && changes.After(now) {
		return earlier(changes, p.Until)
	}
	return p.Until
}

// earlier returns the earlier of two times; zero means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
