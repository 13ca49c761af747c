package node

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// verb is what an action does.
type verb string

const (
	idle        verb = "idle"       // wait until Again, or until something changes
	finish      verb = "finish"     // nothing is left of the Pod: the worker can end
	pullImage   verb = "pull"       // make Container's image present for Attempt
	makeSandbox verb = "sandbox"    // make the sandbox run
	endSandbox  verb = "end"        // free the resources of an ended Pod's sandbox
	startOne    verb = "start"      // start Attempt of Container
	runHook     verb = "postStart"  // run the postStart hook of attempt ID
	killOne     verb = "kill"       // stop attempt ID, gracefully
	killAll     verb = "kill-all"   // stop every container, gracefully
	unpause     verb = "unpause"    // unfreeze attempt ID
	relimit     verb = "limits"     // restore the limits of attempt ID
	resize      verb = "resize"     // give attempt ID the cpu and memory of Container
	prune       verb = "prune"      // remove the stopped attempt ID
	removePod   verb = "remove-pod" // remove all that is left of the Pod
)

const (
	// keptOfEach is how many attempts of each container are kept: the newest, and one for `logs --previous`.
	keptOfEach = 2
	// pullShownAs is how long a failed pull is shown as ErrImagePull before it becomes ImagePullBackOff.
	pullShownAs = 3 * time.Second
)

// action is one step towards the desired state. Repeating it does no harm.
type action struct {
	Verb      verb
	Container string
	Attempt   int
	ID        string
	Grace     time.Duration
	Message   string    // of the Killing event
	Again     time.Time // for idle; zero: when something changes
}

// next returns the one thing to do now for a Pod, given the desired and the observed state. All policy is here.
func next(d desired, o *observed) action {
	if d.stop() {
		return nextToStop(d, o)
	}
	if len(d.Pod.Spec.Containers) == 0 { // its labels cannot be read: wait for the Pod from a server
		return action{Verb: idle}
	}
	if finished(d, o) {
		switch {
		case o.anyAlive() && o.Evicted != "":
			return action{Verb: killAll, Grace: max(evictedGrace, o.EvictedGrace)}
		case o.anyAlive():
			return action{Verb: killAll, Grace: d.grace()}
		case o.Sandbox.Held:
			return action{Verb: endSandbox}
		default:
			return action{Verb: idle}
		}
	}
	if o.Barred != "" {
		at, _ := deadline(d, o)
		return action{Verb: idle, Again: at}
	}
	if a, ok := nextRepair(d, o); ok {
		return a
	}
	a := nextStart(d, o)
	if a.Verb == idle { // last, so that a failure holds up nothing else
		return nextLimits(d, o, a)
	}
	return a
}

// nextToStop returns the next action towards the Pod's removal.
func nextToStop(d desired, o *observed) action {
	switch {
	case o.Removed:
		return action{Verb: finish}
	case o.anyAlive():
		return action{Verb: killAll, Grace: d.grace()}
	default:
		return action{Verb: removePod}
	}
}

// finished reports whether the Pod has ended for good. None of its containers may start again.
func finished(d desired, o *observed) bool {
	if object.FinalPhase(o.Last.Phase) || o.Evicted != "" {
		return true
	}
	if _, over := deadline(d, o); over {
		return true
	}
	if initFailed(d, o) {
		return true
	}
	for i := range d.Pod.Spec.Containers {
		last := o.latest(d.Pod.Spec.Containers[i].Name)
		if last == nil || last.State != runtime.Exited || restarts(d.Pod, last) {
			return false
		}
	}
	return true
}

// deadline returns when activeDeadlineSeconds ends the Pod, zero for never, and whether that time is over.
func deadline(d desired, o *observed) (at time.Time, over bool) {
	seconds := d.Pod.Spec.ActiveDeadlineSeconds
	if seconds == nil || o.Start.IsZero() {
		return time.Time{}, false
	}
	at = o.Start.Add(time.Duration(*seconds) * time.Second)
	return at, !o.Now.Before(at)
}

// initFailed reports whether an init container failed and the Pod's policy forbids another try.
func initFailed(d desired, o *observed) bool {
	if d.Pod.Spec.RestartPolicy != corev1.RestartPolicyNever {
		return false
	}
	for i := range d.Pod.Spec.InitContainers {
		c := &d.Pod.Spec.InitContainers[i]
		last := o.latest(c.Name)
		if !object.Sidecar(c) && last != nil && last.State == runtime.Exited && last.ExitCode != 0 {
			return true
		}
	}
	return false
}

// restarts reports whether the Pod's restart policy applies to an app container that has ended.
func restarts(pod *corev1.Pod, ended *attempt) bool {
	switch pod.Spec.RestartPolicy {
	case corev1.RestartPolicyNever:
		return false
	case corev1.RestartPolicyOnFailure:
		return ended.ExitCode != 0
	default:
		return true
	}
}

// nextRepair returns the next action for an existing attempt that is paused, unhealthy, outdated or no longer needed,
// or whose postStart hook is due. ok is false if there is none.
func nextRepair(d desired, o *observed) (a action, ok bool) {
	for c := range containers(d.Pod) {
		all := o.Attempts[c.Name]
		for i := range all {
			if a, ok := repair(d, o, c, &all[i]); ok {
				return a, true
			}
		}
		for i := 0; i < len(all)-keptOfEach; i++ {
			if a := &all[i]; !a.alive() && !a.Lost && a.ID != "" {
				return action{Verb: prune, Container: c.Name, ID: a.ID}, true
			}
		}
	}
	return action{}, false
}

// repair is nextRepair for one attempt.
func repair(d desired, o *observed, c *corev1.Container, a *attempt) (action, bool) {
	if !a.alive() || a.unseen() {
		return action{}, false
	}
	kill := action{
		Verb:      killOne,
		Container: c.Name,
		Attempt:   a.Attempt,
		ID:        a.ID,
		Grace:     d.grace(),
	}
	newest := o.latest(c.Name).ID == a.ID
	switch sick := o.healthOf(a).Sick; {
	case a.State == runtime.Paused:
		return action{Verb: unpause, Container: c.Name, ID: a.ID}, true
	case !newest:
		kill.Message = fmt.Sprintf("Stopping superseded attempt of container %s", c.Name)
		return kill, true
	case outdated(a, c) && !a.resizable(c):
		kill.Message = fmt.Sprintf("Container %s definition changed, will be restarted", c.Name)
		return kill, true
	case sick != nil:
		if sick.Grace != nil {
			kill.Grace = time.Duration(*sick.Grace) * time.Second
		}
		kill.Message = sick.Message
		return kill, true
	case o.track(c.Name).Hook == a.Attempt+1:
		return action{
			Verb:      runHook,
			Container: c.Name,
			Attempt:   a.Attempt,
			ID:        a.ID,
		}, true
	}
	return action{}, false
}

// outdated reports whether an attempt was created from a spec that differs from the container's current one.
func outdated(a *attempt, c *corev1.Container) bool {
	return a.SpecHash != "" && a.SpecHash != runtime.ContainerHash(c)
}

// containers yields a Pod's containers, init containers first.
func containers(pod *corev1.Pod) func(yield func(*corev1.Container) bool) {
	return func(yield func(*corev1.Container) bool) {
		for i := range pod.Spec.InitContainers {
			if !yield(&pod.Spec.InitContainers[i]) {
				return
			}
		}
		for i := range pod.Spec.Containers {
			if !yield(&pod.Spec.Containers[i]) {
				return
			}
		}
	}
}
