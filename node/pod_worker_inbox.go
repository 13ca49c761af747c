package node

import (
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/checkpoint"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// inbox holds a worker's unprocessed input: the newest Pod, probe results and container exits.
type inbox struct {
	pod           *corev1.Pod // nil: no change
	gone          bool        // the server no longer knows the Pod
	probeResults  []probeResult
	exits         []containerExit
	evicted       checkpoint.Eviction
	shutdown      bool // the node is shutting down
	filesChanged  bool // the content of volumes may have changed
	claimsChanged bool // a server may now send a volume that it has withheld
}

// containerExit records that a container has exited. Relists numbered below firstRelist may still list the container as
// running.
type containerExit struct {
	id          string
	firstRelist uint64
}

// post changes the inbox and wakes the worker.
func (w *podWorker) post(change func(*inbox)) {
	w.mu.Lock()
	change(&w.inbox)
	if w.inbox.gone || w.inbox.pod != nil {
		w.terminating = w.inbox.wantsRemoval()
	}
	if w.cancelStep != nil && (w.inbox.wantsRemoval() || w.inbox.evicted.Message != "" || w.inbox.shutdown) {
		w.cancelStep(errSuperseded)
	}
	w.mu.Unlock()
	w.wake.Send()
}

// wantsRemoval reports whether the inbox asks for the Pod's removal.
func (in *inbox) wantsRemoval() bool {
	return in.gone || in.pod != nil && in.pod.DeletionTimestamp != nil
}

// updatePod sends the worker the Pod as received from a server.
func (w *podWorker) updatePod(pod *corev1.Pod) {
	w.post(func(in *inbox) { in.pod, in.gone = withoutEphemeralContainers(pod), false })
}

// markGone tells the worker that the server no longer knows the Pod.
func (w *podWorker) markGone() { w.post(func(in *inbox) { in.gone = true }) }

// postProbeResult sends the worker a probe's result.
func (w *podWorker) postProbeResult(r probeResult) {
	w.post(func(in *inbox) { in.probeResults = append(in.probeResults, r) })
}

// observeRelist shows the worker a relist of its Pod, with a zero Pod if the engine has none. It wakes the worker only
// if the relist is new information.
func (w *podWorker) observeRelist(number uint64, p runtime.Pod) {
	if w.cache.store(number, p) {
		w.wake.Send()
	}
}

// processUpdates updates the observed state from the inbox and the Pod cache.
func (w *podWorker) processUpdates(now time.Time) {
	w.mu.Lock()
	in := w.inbox
	w.inbox = inbox{}
	w.mu.Unlock()
	o := w.observed
	o.Now = now
	if in.pod != nil {
		w.handlePodUpdate(in.pod)
	} else {
		w.retryResize()
	}
	if in.gone && !w.desired.Gone {
		w.desired.Gone = true
		w.retryAt = time.Time{}
	}
	if in.evicted.Message != "" {
		w.handleEviction(in.evicted)
	}
	for _, e := range in.exits {
		o.Exited[e.id] = true
		w.cache.expire(e.firstRelist)
	}
	if pod, ok := w.cache.take(); ok {
		o.applyRelist(pod)
		o.trackNewInstances(w.desired.Pod)
		w.recordCompletions()
	}
	w.noteUnannouncedExits()
	for _, r := range in.probeResults {
		applyProbeResult(w.desired, o, r)
	}
	if in.filesChanged {
		w.handleFilesChanged()
	}
	if in.claimsChanged {
		w.retryMounts()
	}
	if in.shutdown {
		w.handleShutdown()
	}
	w.checkCopyStop()
	w.checkAdmission()
	w.recordHold()
}

// handlePodUpdate applies a Pod that was received from a server. The first status received is the baseline for the
// agent's own reports.
func (w *podWorker) handlePodUpdate(pod *corev1.Pod) {
	if pod.DeletionTimestamp != nil && w.desired.Pod.DeletionTimestamp == nil {
		w.retryAt = time.Time{}
	}
	for c := range containers(pod) {
		if old := findContainer(w.desired.Pod, c.Name); old != nil && old.Image != c.Image {
			w.observed.container(c.Name).Failure = syncFailure{}
		}
	}
	old := w.desired.Pod
	w.filesStale = w.filesStale || !maps.Equal(old.Labels, pod.Labels) || !maps.Equal(old.Annotations, pod.Annotations)
	w.desired = w.allocate(pod)
	if w.assigned {
		w.observed.copyForeignConditions(&pod.Status)
		return
	}
	w.assigned = true
	w.observed.LastStatus = *pod.Status.DeepCopy()
	if pod.Status.StartTime != nil {
		w.observed.StartTime = pod.Status.StartTime.Time
	}
	w.restoreHealth()
}

// restoreHealth takes the health of running container instances from the server's status until this agent's probes have
// run.
func (w *podWorker) restoreHealth() {
	for c := range containers(w.desired.Pod) {
		last := w.observed.latest(c.Name)
		h := &w.observed.container(c.Name).Health
		if last == nil || !h.describes(last) {
			continue
		}
		restored := newHealth(c, last, &w.observed.LastStatus)
		if restored.Started && !h.Started {
			h.Started = true
			w.probes.stop(h.ID) // the probes restart, without the startup probe
		}
		if !h.Probed {
			h.Ready = restored.Ready
		}
	}
}

// copyForeignConditions copies the conditions that the agent does not own from the server's status.
func (o *observedState) copyForeignConditions(server *corev1.PodStatus) {
	var conditions []corev1.PodCondition
	for _, c := range o.LastStatus.Conditions {
		if o.ownsCondition(c.Type) {
			conditions = append(conditions, c)
		}
	}
	for _, c := range server.Conditions {
		if !o.ownsCondition(c.Type) {
			conditions = append(conditions, c)
		}
	}
	o.LastStatus.Conditions = conditions
}

// trackNewInstances updates back-off and health of containers that a fresh relist shows with a new instance.
func (o *observedState) trackNewInstances(pod *corev1.Pod) {
	restarts := restartScheduleOf(pod)
	for c := range containers(pod) {
		last := o.latest(c.Name)
		if last == nil || last.ID == "" || last.State == runtime.Created { // its image's health check is not known yet
			continue
		}
		state := o.container(c.Name)
		if state.Health.describes(last) {
			continue
		}
		switch before := o.previous(c.Name); {
		case state.Health.ID == "" && o.Adopted:
			state.Backoff = restarts.restore(before, last)
		case before == nil || before.SpecHash != last.SpecHash:
			state.Backoff = restartBackoff{}
		case o.removedExternally(before):
		default:
			state.Backoff = restarts.next(state.Backoff, before.runDuration())
		}
		if last.failedStart() {
			state.Failure = syncFailure{} // the instance holds the error, and the back-off decides when to retry
		}
		state.Health = newHealth(c, last, &o.LastStatus)
	}
}

// newHealth returns the initial health of a newly seen container instance, using the server's last status if it
// describes the same instance.
func newHealth(c *corev1.Container, inst *containerInstance, known *corev1.PodStatus) containerHealth {
	isUnchecked := c.ReadinessProbe == nil && inst.HealthCheck == nil
	h := containerHealth{
		ID:      inst.ID,
		Attempt: inst.Attempt,
		Started: c.StartupProbe == nil,
		Ready:   isUnchecked,
		Probed:  isUnchecked,
	}
	if s := inst.statusIn(known); s != nil {
		h.Started = h.Started || ptr.Deref(s.Started, false)
		h.Ready = h.Ready || s.Ready
	}
	return h
}

// withoutEphemeralContainers returns a Pod without the debug containers that servers show in its spec. Debug containers
// are not part of the desired state, so they must not be stored in the labels from which a Pod is recovered.
func withoutEphemeralContainers(pod *corev1.Pod) *corev1.Pod {
	if len(pod.Spec.EphemeralContainers) == 0 {
		return pod
	}
	plain := *pod
	plain.Spec.EphemeralContainers = nil
	return &plain
}
