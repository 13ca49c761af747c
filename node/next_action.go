package node

import (
	"fmt"
	"iter"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// verb is what an action does.
type verb string

const (
	idle              verb = "idle"       // wait until WakeAt, or until something changes
	exitWorker        verb = "finish"     // nothing is left of the Pod: the worker can exit
	pullImage         verb = "pull"       // ensure that the image for Container's next instance is present
	createSandbox     verb = "sandbox"    // ensure that the sandbox runs
	stopSandbox       verb = "end"        // free the resources of a terminated Pod's sandbox
	disconnectSandbox verb = "disconnect" // stop the sandbox after the exit of instance number Attempt of Container
	startContainer    verb = "start"      // start instance number Attempt of Container
	runPostStart      verb = "postStart"  // run the postStart hook of the instance with this ID
	killContainer     verb = "kill"       // gracefully stop the instance with this ID
	killPod           verb = "kill-all"   // stop every container, gracefully
	unpauseContainer  verb = "unpause"    // unpause the instance with this ID
	restoreLimits     verb = "limits"     // restore the limits of the instance with this ID
	resizeContainer   verb = "resize"     // give the instance with this ID the CPU and memory of Container
	removeContainer   verb = "prune"      // remove the stopped instance with this ID
	removePod         verb = "remove-pod" // remove all that is left of the Pod
)

const (
	// instancesKept is how many instances of each container are kept: the newest, and one for `logs --previous`.
	instancesKept = 2
	// errImagePullDuration is how long a failed pull is shown as ErrImagePull before it becomes ImagePullBackOff.
	errImagePullDuration = 3 * time.Second
)

// action is one step towards the desired state. It is idempotent.
type action struct {
	Verb        verb
	Container   string
	Attempt     int
	ID          string
	Grace       time.Duration
	Message     string    // message of the Killing Event
	EventAction string    // action of the Killing Event; may be empty
	WakeAt      time.Time // when an idle worker wakes up; if zero, it waits for a change
}

// nextAction returns the one thing to do now for a Pod, given the desired and the observed state. All policy is here.
func nextAction(d desiredState, o *observedState) action {
	if d.terminating() {
		return nextTerminationAction(d, o)
	}
	if o.ShuttingDown && o.Eviction.Message == "" {
		return nextShutdownAction(d, o)
	}
	if len(d.Pod.Spec.Containers) == 0 { // the stored spec is unreadable: wait until a server sends the Pod
		return action{Verb: idle}
	}
	if podFinished(d, o) {
		switch {
		case o.anyAlive() && o.Eviction.Message != "":
			return action{Verb: killPod, Grace: max(minEvictionGrace, o.Eviction.Grace)}
		case o.anyAlive():
			return action{Verb: killPod, Grace: d.gracePeriod()}
		case o.Sandbox.Held:
			return action{Verb: stopSandbox}
		default:
			return action{Verb: idle}
		}
	}
	if o.CopyStop {
		return nextCopyStopAction(d, o)
	}
	if o.AdmissionBlocked != "" {
		deadline, _ := activeDeadline(d, o)
		return action{Verb: idle, WakeAt: times.Sooner(deadline, o.RejectAt)}
	}
	if a, ok := nextNetworkResetAction(d, o); ok {
		return a
	}
	if a, ok := nextRepairAction(d, o); ok {
		return a
	}
	a := nextStartAction(d, o)
	if a.Verb == idle { // limits come last, so that a failure to set them blocks nothing else
		return nextLimitsAction(d, o, a)
	}
	return a
}

// nextTerminationAction returns the next action towards the Pod's removal.
func nextTerminationAction(d desiredState, o *observedState) action {
	switch {
	case o.Removed:
		return action{Verb: exitWorker}
	case o.anyAlive() && awaitsDependents(d, o):
		return action{Verb: idle}
	case o.anyAlive():
		return action{Verb: killPod, Grace: d.gracePeriod()}
	default:
		return action{Verb: removePod}
	}
}

// awaitsDependents reports whether a terminating Pod must keep running for the Pods that depend on it.
func awaitsDependents(d desiredState, o *observedState) bool {
	return len(object.StopsAfter(d.Pod)) > 0 && !d.Gone && !o.ShuttingDown && o.Eviction.Message == ""
}

// podFinished reports whether the Pod is finished, which means that none of its containers may start again.
func podFinished(d desiredState, o *observedState) bool {
	if podstatus.IsTerminalPhase(o.LastStatus.Phase) || o.Eviction.Message != "" {
		return true
	}
	if _, expired := activeDeadline(d, o); expired {
		return true
	}
	if initFailed(d, o) {
		return true
	}
	for i := range d.Pod.Spec.Containers {
		last := o.latest(d.Pod.Spec.Containers[i].Name)
		if last == nil || last.State != runtime.Exited || shouldRestart(d.Pod, last) {
			return false
		}
	}
	return true
}

// activeDeadline returns when activeDeadlineSeconds terminates the Pod, and whether that time has passed. The deadline
// is zero if the Pod has none.
func activeDeadline(d desiredState, o *observedState) (deadline time.Time, expired bool) {
	seconds := d.Pod.Spec.ActiveDeadlineSeconds
	if seconds == nil || o.StartTime.IsZero() {
		return time.Time{}, false
	}
	deadline = o.StartTime.Add(time.Duration(*seconds) * time.Second)
	return deadline, !o.Now.Before(deadline)
}

// initFailed reports whether an init container failed and the Pod's restart policy forbids a restart.
func initFailed(d desiredState, o *observedState) bool {
	if d.Pod.Spec.RestartPolicy != corev1.RestartPolicyNever {
		return false
	}
	for i := range d.Pod.Spec.InitContainers {
		c := &d.Pod.Spec.InitContainers[i]
		last := o.latest(c.Name)
		if !podstatus.IsSidecar(c) && last != nil && last.State == runtime.Exited && last.ExitCode != 0 {
			return true
		}
	}
	return false
}

// shouldRestart reports whether the Pod's restart policy calls for restarting an app container that has exited.
func shouldRestart(pod *corev1.Pod, exited *containerInstance) bool {
	switch pod.Spec.RestartPolicy {
	case corev1.RestartPolicyNever:
		return false
	case corev1.RestartPolicyOnFailure:
		return exited.ExitCode != 0
	default:
		return true
	}
}

// nextRepairAction returns the next action for an existing container instance that is paused, unhealthy, outdated or no
// longer needed, or whose postStart hook is due. ok is false if there is none.
func nextRepairAction(d desiredState, o *observedState) (a action, ok bool) {
	for c := range containers(d.Pod) {
		all := o.Instances[c.Name]
		for i := range all {
			if a, ok := repairAction(d, o, c, &all[i]); ok {
				return a, true
			}
		}
		for i := 0; i < len(all)-instancesKept; i++ {
			if a := &all[i]; !a.alive() && !a.Lost && a.ID != "" {
				return action{Verb: removeContainer, Container: c.Name, ID: a.ID}, true
			}
		}
	}
	return action{}, false
}

// repairAction is nextRepairAction for one container instance.
func repairAction(d desiredState, o *observedState, c *corev1.Container, inst *containerInstance) (action, bool) {
	if !inst.alive() || inst.awaitsRelist() {
		return action{}, false
	}
	kill := action{
		Verb:      killContainer,
		Container: c.Name,
		Attempt:   inst.Attempt,
		ID:        inst.ID,
		Grace:     d.gracePeriod(),
	}
	newest := o.latest(c.Name).ID == inst.ID
	switch restart := o.healthOf(inst).Restart; {
	case inst.State == runtime.Paused:
		return action{Verb: unpauseContainer, Container: c.Name, ID: inst.ID}, true
	case !newest && o.latest(c.Name).awaitsRelist(): // they are one container if `docker restart` has started it first
		return action{}, false
	case !newest:
		kill.Message = fmt.Sprintf("Stopping superseded instance of container %s", c.Name)
		return kill, true
	case specChanged(inst, c) && !inst.resizable(c):
		kill.Message = fmt.Sprintf("Container %s definition changed, will be restarted", c.Name)
		return kill, true
	case restart != nil:
		if restart.Grace != nil {
			kill.Grace = object.Seconds(*restart.Grace)
		}
		kill.Message = restart.Message
		kill.EventAction = restart.EventAction
		return kill, true
	case o.container(c.Name).PostStartFor == inst.Attempt+1:
		return action{
			Verb:      runPostStart,
			Container: c.Name,
			Attempt:   inst.Attempt,
			ID:        inst.ID,
		}, true
	}
	return action{}, false
}

// specChanged reports whether an instance was created from a spec that differs from the container's current one.
func specChanged(inst *containerInstance, c *corev1.Container) bool {
	return inst.SpecHash != "" && inst.SpecHash != runtime.ContainerHash(c)
}

// containers yields a Pod's containers, init containers first.
func containers(pod *corev1.Pod) iter.Seq[*corev1.Container] { return podspec.Containers(&pod.Spec) }
