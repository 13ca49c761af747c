package node

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// defaultGrace is Kubernetes' default between SIGTERM and SIGKILL.
	defaultGrace = 30 * time.Second
	// exitLost is the exit code of a container that vanished while it ran, as in Kubernetes.
	exitLost = 137
)

// desiredState is what the cluster wants of one Pod. The Pod is never modified.
type desiredState struct {
	Pod  *corev1.Pod
	Gone bool // a server has said that it no longer knows the Pod
	// PendingResize is a resize that is waiting for free resources on the node. Until then, Pod has the old size.
	PendingResize pendingResize
}

// terminating reports whether a server has told the node to stop the Pod.
func (d desiredState) terminating() bool { return d.Gone || d.Pod.DeletionTimestamp != nil }

// gracePeriod returns how long the Pod's containers have between SIGTERM and SIGKILL, at least a second.
func (d desiredState) gracePeriod() time.Duration {
	seconds := d.Pod.Spec.TerminationGracePeriodSeconds
	if d.Pod.DeletionGracePeriodSeconds != nil {
		seconds = d.Pod.DeletionGracePeriodSeconds
	}
	if seconds == nil {
		return defaultGrace
	}
	return object.Seconds(max(1, *seconds))
}

// containerInstance is the known state of one run of a container. Each restart creates a new instance, with the next
// Attempt number.
type containerInstance struct {
	runtime.Container
	Lost       bool      // the instance vanished from the engine; the other fields are the last known values
	Reused     bool      // it is Lost only because its container runs a later instance
	Unknown    bool      // the instance vanished while running, so its exit code is unknown
	ObservedAt time.Time // when the instance was first seen in its current state
}

// alive reports whether the container is running or paused.
func (inst *containerInstance) alive() bool {
	return inst != nil && (inst.State == runtime.Running || inst.State == runtime.Paused)
}

// exitedAt returns when the container instance exited, or else when the exit was noticed. The back-off starts at that
// time.
func (inst *containerInstance) exitedAt() time.Time {
	if !inst.Finished.IsZero() {
		return inst.Finished
	}
	return inst.ObservedAt
}

// failedStart reports whether the engine could not start the container instance.
func (inst *containerInstance) failedStart() bool {
	return inst.State == runtime.Exited && inst.Message != "" && inst.Started.IsZero()
}

// syncFailure is why something failed, and when to retry it. The zero value is no failure.
type syncFailure struct {
	Reason  string
	Message string
	Since   time.Time
	RetryAt time.Time     // earliest time for a retry
	Delay   time.Duration // time from Since to RetryAt; grows with each failure

	EngineSlow      bool // the engine did not respond when asked for the image
	AwaitsImage     bool // a built image is on its way
	ServedByCompose bool // see dockeropts.ServedByCompose
}

// inBackoff reports whether it is too early for a retry.
func (p syncFailure) inBackoff(now time.Time) bool { return now.Before(p.RetryAt) }

// pulledImage is an image that was pulled, or found present, for one container instance.
type pulledImage struct {
	Ref, ID string
	Attempt int
}

// containerHealth is what probes and hooks have found out about one container instance.
type containerHealth struct {
	ID      string // container ID of the instance
	Attempt int
	Started bool // the startup probe has succeeded, or there is none
	Ready   bool // the readiness probe is passing, or there is none
	Live    bool // the liveness probe has succeeded once
	Probed  bool // the readiness probe has a result, or there is no such probe
	Restart *restartReason
}

// describes reports whether the health is that of an instance.
func (h containerHealth) describes(inst *containerInstance) bool {
	return h.ID != "" && h.ID == inst.ID && (!inst.Restarted || h.Attempt == inst.Attempt)
}

// restartReason is why a running container instance must be replaced.
type restartReason struct {
	Message     string
	EventAction string // action of the Killing Event; may be empty
	Grace       *int64 // the probe's grace period in seconds; if nil, the Pod's applies
}

// containerState is the state of one container that carries over from one instance to the next.
type containerState struct {
	Image         pulledImage
	Failure       syncFailure
	Backoff       restartBackoff
	Health        containerHealth
	PostStartFor  int // Attempt+1 of the instance whose postStart hook is due; 0 if none
	DisconnectFor int // Attempt+1 of the instance whose exit has made the agent stop the sandbox; 0 if none
	// Unrestartable is the ID of a container that can be neither started again nor created again from its image.
	Unrestartable string
	// ExplainedStop is the key of the last instance that the agent has stopped, or has reported as stopped by others.
	ExplainedStop string
}

// observedState is all that is known of one Pod on this node. It belongs to the Pod's worker.
type observedState struct {
	Now              time.Time
	HostIPs          []string
	StartTime        time.Time // when the Pod came to this node
	Adopted          bool      // the Pod was on the engine before this process started
	Sandbox          runtime.Sandbox
	SandboxFailure   syncFailure
	Instances        map[string][]containerInstance // by container name, oldest first
	Containers       map[string]*containerState     // by container
	Exited           map[string]bool                // by ID: containers that have exited since the newest relist
	Config           *nodeproto.ConfigResponse      // last fetched ConfigMaps and Secrets, or nil
	LastStatus       corev1.PodStatus               // the last status reported; initially the server's
	Eviction         checkpoint.Eviction            // why this node evicted the Pod; zero if it did not
	HookConditions   []corev1.PodConditionType      // those that features own
	AdmissionBlocked string                         // why the Pod must not start yet; "" if it may
	RejectAt         time.Time                      // when a host port conflict rejects the Pod, or zero
	ShuttingDown     bool                           // the Pod must stop now for a node shutdown
	CopyStop         bool                           // the Pod must be stopped now for a copy
	StoppedForCopy   []string                       // keys of the instances that tasks have stopped
	Completed        []string                       // keys of the one-shot instances that have exited with 0
	ResizeError      string                         // why the last resize failed; "" if it did not
	Removed          bool                           // nothing of the Pod is left on the engine
}

func newObservedState() *observedState {
	return &observedState{
		Instances:  map[string][]containerInstance{},
		Containers: map[string]*containerState{},
		Exited:     map[string]bool{},
	}
}

// container returns a container's state, and creates it if there is none.
func (o *observedState) container(name string) *containerState {
	state := o.Containers[name]
	if state == nil {
		state = &containerState{}
		o.Containers[name] = state
	}
	return state
}

// latest returns the newest container instance, nil if there is none.
func (o *observedState) latest(name string) *containerInstance {
	all := o.Instances[name]
	if len(all) == 0 {
		return nil
	}
	return &all[len(all)-1]
}

// previous returns the container instance before the newest, nil if there is none.
func (o *observedState) previous(name string) *containerInstance {
	all := o.Instances[name]
	if len(all) < 2 {
		return nil
	}
	return &all[len(all)-2]
}

// inCurrentSandbox reports whether a container instance runs, or ran, in the current sandbox.
func (o *observedState) inCurrentSandbox(inst *containerInstance) bool {
	return inst != nil && o.Sandbox.Running && !inst.Created.Before(o.Sandbox.Created)
}

// exitAnnounced reports whether an engine event has announced the exit of a container instance or of its sandbox. The
// newest relist may still show the instance as running.
func (o *observedState) exitAnnounced(inst *containerInstance) bool {
	return o.Exited[inst.ID] || o.Exited[o.Sandbox.ID]
}

// removedExternally reports whether a container instance did not exit by itself: it was removed manually, a task
// has stopped it, or its sandbox is gone. That is not a crash, so no back-off follows.
func (o *observedState) removedExternally(inst *containerInstance) bool {
	return inst.Lost && !inst.Reused || o.stoppedForCopy(inst) || o.lostSandbox(inst)
}

// lostSandbox reports whether the sandbox of an instance has ended, and the instance was not the reason.
func (o *observedState) lostSandbox(inst *containerInstance) bool {
	return !o.inCurrentSandbox(inst) && !o.causedDisconnect(inst)
}

// healthOf returns a container instance's health. It returns the zero value if the recorded health belongs to another
// instance.
func (o *observedState) healthOf(inst *containerInstance) containerHealth {
	if state := o.Containers[inst.Name]; state != nil && state.Health.describes(inst) {
		return state.Health
	}
	return containerHealth{}
}

// anyAlive reports whether any container is running or paused.
func (o *observedState) anyAlive() bool {
	for _, all := range o.Instances {
		if slices.ContainsFunc(all, func(inst containerInstance) bool { return inst.alive() }) {
			return true
		}
	}
	return false
}

// anyInstance reports whether any container has ever been started.
func (o *observedState) anyInstance() bool {
	for _, all := range o.Instances {
		if len(all) > 0 {
			return true
		}
	}
	return false
}

// withDriftedLimits returns a container instance whose limits were changed manually, nil if there is none.
func (o *observedState) withDriftedLimits(pod *corev1.Pod) *containerInstance {
	for c := range containers(pod) {
		if last := o.latest(c.Name); last.alive() && last.Drifted {
			return last
		}
	}
	return nil
}

// awaitsRelist reports whether the agent has started the container instance and no relist has shown it yet, so its ID
// is unknown.
func (inst *containerInstance) awaitsRelist() bool { return inst.alive() && inst.ID == "" }

// anyAwaitsRelist reports whether any container instance has been started but not yet shown by a relist.
func (o *observedState) anyAwaitsRelist() bool {
	for _, all := range o.Instances {
		if slices.ContainsFunc(all, func(inst containerInstance) bool { return inst.awaitsRelist() }) {
			return true
		}
	}
	return false
}

// applyRelist updates o with a fresh relist. Container instances that have vanished are kept as lost, so that restart
// counts do not reset.
func (o *observedState) applyRelist(p runtime.Pod) {
	o.Sandbox = p.Sandbox
	clear(o.Exited)
	fresh := map[string][]containerInstance{}
	for _, c := range p.Containers {
		observedAt := o.Now
		before := o.instanceByID(c.ID)
		if before != nil && before.State == c.State && before.Attempt == c.Attempt {
			observedAt = before.ObservedAt
		}
		fresh[c.Name] = append(fresh[c.Name], containerInstance{Container: c, ObservedAt: observedAt})
	}
	for name, before := range o.Instances {
		fresh[name] = withLost(fresh[name], before, o.Now)
	}
	for _, all := range fresh {
		slices.SortStableFunc(all, func(a, b containerInstance) int { return a.Attempt - b.Attempt })
	}
	o.Instances = fresh
}

// withLost appends to fresh the container instances that have vanished since the previous relist, if they are among the
// newest instancesKept.
func withLost(fresh, before []containerInstance, now time.Time) []containerInstance {
	isListed := func(n int) bool {
		return slices.ContainsFunc(fresh, func(inst containerInstance) bool { return inst.Attempt == n })
	}
	countNewer := func(n int) (count int) {
		for i := range fresh {
			if fresh[i].Attempt > n {
				count++
			}
		}
		return count
	}
	for i := len(before) - 1; i >= 0 && countNewer(before[i].Attempt) < instancesKept; i-- {
		if !isListed(before[i].Attempt) {
			lost := before[i].asLost(now)
			lost.Reused = slices.ContainsFunc(fresh, func(inst containerInstance) bool {
				return inst.Restarted && inst.ID == lost.ID
			})
			fresh = append(fresh, lost)
		}
	}
	return fresh
}

// instanceByID returns the newest container instance with that ID on the engine, nil if there is none.
func (o *observedState) instanceByID(id string) *containerInstance {
	for _, all := range o.Instances {
		for i := range slices.Backward(all) {
			if all[i].ID == id {
				return &all[i]
			}
		}
	}
	return nil
}

// asLost returns a copy of the container instance that is marked as vanished.
func (inst *containerInstance) asLost(now time.Time) containerInstance {
	lost := *inst
	if lost.State != runtime.Exited {
		lost.State = runtime.Exited
		lost.ExitCode = exitLost
		lost.Finished = now
		lost.ObservedAt = now
		lost.Unknown = true
	}
	lost.Lost = true
	return lost
}
