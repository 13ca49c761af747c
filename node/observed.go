package node

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// defaultGrace is Kubernetes' default between SIGTERM and SIGKILL.
	defaultGrace = 30 * time.Second
	// exitLost is the exit code of a container that vanished while it ran, as in Kubernetes.
	exitLost = 137
)

// desired is what the cluster wants of one Pod. The Pod is never modified.
type desired struct {
	Pod  *corev1.Pod
	Gone bool // a server has said that it no longer knows the Pod
	// Pending is a resize that waits for room on the node. Until then, Pod has the old size.
	Pending pendingResize
}

// stop reports whether a server has told the node to stop the Pod.
func (d desired) stop() bool { return d.Gone || d.Pod.DeletionTimestamp != nil }

// grace returns how long the Pod's containers have between SIGTERM and SIGKILL, at least a second.
func (d desired) grace() time.Duration {
	seconds := d.Pod.Spec.TerminationGracePeriodSeconds
	if d.Pod.DeletionGracePeriodSeconds != nil {
		seconds = d.Pod.DeletionGracePeriodSeconds
	}
	if seconds == nil {
		return defaultGrace
	}
	return time.Duration(max(1, *seconds)) * time.Second
}

// attempt is what is known of one run of a container.
type attempt struct {
	runtime.Container
	Lost    bool      // it vanished from the engine; the other fields are the last known values
	Unknown bool      // it vanished while it ran, so its exit code is unknown
	Noticed time.Time // when it was first seen in its current state
}

// alive reports whether the container has a process, frozen or not.
func (a *attempt) alive() bool {
	return a != nil && (a.State == runtime.Running || a.State == runtime.Paused)
}

// endedAt returns when the attempt ended, or when that was noticed. Back-off counts from then.
func (a *attempt) endedAt() time.Time {
	if !a.Finished.IsZero() {
		return a.Finished
	}
	return a.Noticed
}

// failedStart reports whether the engine could not start the attempt.
func (a *attempt) failedStart() bool {
	return a.State == runtime.Exited && a.Message != "" && a.Started.IsZero()
}

// problem is why something failed, and when to retry it. The zero value is no problem.
type problem struct {
	Reason  string
	Message string
	Since   time.Time
	Until   time.Time     // no retry before
	Delay   time.Duration // from Since to Until; grows with each failure
}

// holds reports whether it is too early for a retry.
func (p problem) holds(now time.Time) bool { return now.Before(p.Until) }

// image is an image that was pulled, or found present, for one attempt.
type image struct {
	Ref, ID string
	Attempt int
}

// health is what probes and hooks have found out about one attempt.
type health struct {
	ID      string // the attempt's container ID
	Started bool   // no startup probe, or it succeeded
	Ready   bool   // no readiness probe, or it succeeds
	Probed  bool   // no readiness probe, or it has answered
	Sick    *sickness
}

// sickness is why a running attempt must be replaced.
type sickness struct {
	Message string
	Grace   *int64 // seconds, from the probe; nil: the Pod's grace period
}

// track is the state of one container that carries over from one attempt to the next.
type track struct {
	Image   image
	Hold    problem
	Backoff backoff
	Health  health
	Hook    int // 1 + the attempt whose postStart hook must run; 0 for none
}

// observed is all that is known of one Pod on this node. It belongs to the Pod's worker.
type observed struct {
	Now          time.Time
	HostIPs      []string
	Start        time.Time // when the Pod came to this node
	Sandbox      runtime.Sandbox
	SandboxHold  problem
	Attempts     map[string][]attempt // by container, oldest first
	Tracks       map[string]*track    // by container
	Ended        map[string]bool      // by ID: containers that have ended after the newest look
	Config       *link.ConfigResponse // last fetched ConfigMaps and Secrets; nil before the first fetch
	Last         corev1.PodStatus     // the last status reported; at first the server's
	Evicted      string               // why the Pod was evicted by this node; "" if it was not
	EvictedGrace time.Duration        // how long it has to stop then
	Disrupted    time.Time            // when it was evicted to relieve the node; zero if it was not
	Barred       string               // why the Pod must not start yet; "" if it may
	ResizeError  string               // why the last resize failed; "" if it did not
	Removed      bool                 // nothing of the Pod is left on the engine
}

func newObserved() *observed {
	return &observed{Attempts: map[string][]attempt{}, Tracks: map[string]*track{}, Ended: map[string]bool{}}
}

// track returns the container's track, and creates it if there is none.
func (o *observed) track(name string) *track {
	t := o.Tracks[name]
	if t == nil {
		t = &track{}
		o.Tracks[name] = t
	}
	return t
}

// latest returns the newest attempt, nil if there is none.
func (o *observed) latest(name string) *attempt {
	all := o.Attempts[name]
	if len(all) == 0 {
		return nil
	}
	return &all[len(all)-1]
}

// previous returns the attempt before the newest, nil if there is none.
func (o *observed) previous(name string) *attempt {
	all := o.Attempts[name]
	if len(all) < 2 {
		return nil
	}
	return &all[len(all)-2]
}

// here reports whether an attempt runs, or ran, in the current sandbox.
func (o *observed) here(a *attempt) bool {
	return a != nil && o.Sandbox.Running && !a.Created.Before(o.Sandbox.Created)
}

// ended reports whether an event has announced the end of an attempt or of its sandbox. The newest look may still show
// it running.
func (o *observed) ended(a *attempt) bool { return o.Ended[a.ID] || o.Ended[o.Sandbox.ID] }

// takenAway reports whether an attempt did not end by itself: it was removed by hand, or its sandbox is gone. That is
// not a crash, so no back-off follows.
func (o *observed) takenAway(a *attempt) bool { return a.Lost || !o.here(a) }

// healthOf returns an attempt's health: the zero value unless the container's track is about this attempt.
func (o *observed) healthOf(a *attempt) health {
	if t := o.Tracks[a.Name]; t != nil && a.ID != "" && t.Health.ID == a.ID {
		return t.Health
	}
	return health{}
}

// anyAlive reports whether any container has a process.
func (o *observed) anyAlive() bool {
	for _, all := range o.Attempts {
		if slices.ContainsFunc(all, func(a attempt) bool { return a.alive() }) {
			return true
		}
	}
	return false
}

// anyAttempt reports whether any container has ever been started.
func (o *observed) anyAttempt() bool {
	for _, all := range o.Attempts {
		if len(all) > 0 {
			return true
		}
	}
	return false
}

// altered returns an attempt whose limits were changed by hand, nil if there is none.
func (o *observed) altered(pod *corev1.Pod) *attempt {
	for c := range containers(pod) {
		if last := o.latest(c.Name); last.alive() && last.Altered {
			return last
		}
	}
	return nil
}

// unseen reports whether the agent has started the attempt and no look has shown it yet, so its ID is unknown.
func (a *attempt) unseen() bool { return a.alive() && a.ID == "" }

// anyUnseen reports whether any attempt has been started but not yet shown by a look.
func (o *observed) anyUnseen() bool {
	for _, all := range o.Attempts {
		if slices.ContainsFunc(all, func(a attempt) bool { return a.unseen() }) {
			return true
		}
	}
	return false
}

// merge updates o with a fresh look. Attempts that have vanished are kept as lost, so that restart counts do not reset.
func (o *observed) merge(p runtime.Pod) {
	o.Sandbox = p.Sandbox
	clear(o.Ended)
	fresh := map[string][]attempt{}
	for _, c := range p.Containers {
		noticed := o.Now
		if before := o.find(c.ID); before != nil && before.State == c.State {
			noticed = before.Noticed
		}
		fresh[c.Name] = append(fresh[c.Name], attempt{Container: c, Noticed: noticed})
	}
	for name, before := range o.Attempts {
		fresh[name] = withLost(fresh[name], before, o.Now)
	}
	for _, all := range fresh {
		slices.SortStableFunc(all, func(a, b attempt) int { return a.Attempt - b.Attempt })
	}
	o.Attempts = fresh
}

// withLost appends to fresh the attempts that have vanished since the previous look, if they are among the newest
// keptOfEach.
func withLost(fresh, before []attempt, now time.Time) []attempt {
	shown := func(n int) bool {
		return slices.ContainsFunc(fresh, func(a attempt) bool { return a.Attempt == n })
	}
	newer := func(n int) (count int) {
		for i := range fresh {
			if fresh[i].Attempt > n {
				count++
			}
		}
		return count
	}
	for i := len(before) - 1; i >= 0 && newer(before[i].Attempt) < keptOfEach; i-- {
		if !shown(before[i].Attempt) {
			fresh = append(fresh, before[i].lose(now))
		}
	}
	return fresh
}

// find returns the attempt with that ID on the engine, nil if there is none.
func (o *observed) find(id string) *attempt {
	for _, all := range o.Attempts {
		if i := slices.IndexFunc(all, func(a attempt) bool { return a.ID == id }); i >= 0 {
			return &all[i]
		}
	}
	return nil
}

// lose returns a copy of the attempt that is marked as vanished.
func (a *attempt) lose(now time.Time) attempt {
	lost := *a
	if lost.State != runtime.Exited {
		lost.State = runtime.Exited
		lost.ExitCode = exitLost
		lost.Finished = now
		lost.Noticed = now
		lost.Unknown = true
	}
	lost.Lost = true
	return lost
}
