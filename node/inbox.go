package node

import (
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// inbox holds a worker's unprocessed input: the newest Pod, probe results and container exits.
type inbox struct {
	pod     *corev1.Pod // nil: no change
	gone    bool        // the server no longer knows the Pod
	results []result
	ended   []end
	evicted evictionOrder
	files   bool // the content of volumes may have changed
}

// end records that a container has exited. Looks numbered below shown may still list it as running.
type end struct {
	id    string
	shown uint64
}

// post changes the inbox and wakes the worker.
func (w *worker) post(change func(*inbox)) {
	w.mu.Lock()
	change(&w.inbox)
	if w.inbox.gone || w.inbox.pod != nil {
		w.unwanted = w.inbox.removal()
	}
	if w.cancel != nil && (w.inbox.removal() || w.inbox.evicted.Message != "") {
		w.cancel(errSuperseded)
	}
	w.mu.Unlock()
	nudge(w.wake)
}

// removal reports whether the inbox asks for the Pod's removal.
func (in *inbox) removal() bool {
	return in.gone || in.pod != nil && in.pod.DeletionTimestamp != nil
}

// assign sends the worker the Pod as the server wants it.
func (w *worker) assign(pod *corev1.Pod) {
	w.post(func(in *inbox) { in.pod, in.gone = withoutDebug(pod), false })
}

// dismiss tells the worker that the server no longer knows the Pod.
func (w *worker) dismiss() { w.post(func(in *inbox) { in.gone = true }) }

// postResult sends the worker a probe's result.
func (w *worker) postResult(r result) {
	w.post(func(in *inbox) { in.results = append(in.results, r) })
}

// see shows the worker a look at its Pod, with a zero Pod if the engine has none. It wakes the worker only if the look
// is new information.
func (w *worker) see(number uint64, p runtime.Pod) {
	if w.view.show(number, p) {
		nudge(w.wake)
	}
}

// takeIn updates the observed state from the inbox and the view.
func (w *worker) takeIn(now time.Time) {
	w.mu.Lock()
	in := w.inbox
	w.inbox = inbox{}
	w.mu.Unlock()
	o := w.known
	o.Now = now
	if in.pod != nil {
		w.takePod(in.pod)
	} else {
		w.retryResize()
	}
	if in.gone && !w.desired.Gone {
		w.desired.Gone = true
		w.retry = time.Time{}
	}
	if in.evicted.Message != "" {
		w.takeEviction(in.evicted)
	}
	for _, e := range in.ended {
		o.Ended[e.id] = true
		w.view.expire(e.shown)
	}
	if pod, ok := w.view.take(); ok {
		o.merge(pod)
		w.inspect()
	}
	for _, r := range in.results {
		w.takeResult(r)
	}
	if in.files {
		w.takeFiles()
	}
	w.checkGate()
}

// takePod applies the Pod as the server has it. The first status received is the baseline for the agent's own reports.
func (w *worker) takePod(pod *corev1.Pod) {
	if pod.DeletionTimestamp != nil && w.desired.Pod.DeletionTimestamp == nil {
		w.retry = time.Time{}
	}
	for c := range containers(pod) {
		if old := containerOf(w.desired.Pod, c.Name); old != nil && old.Image != c.Image {
			w.known.track(c.Name).Hold = problem{}
		}
	}
	old := w.desired.Pod
	w.stale = w.stale || !maps.Equal(old.Labels, pod.Labels) || !maps.Equal(old.Annotations, pod.Annotations)
	w.desired = w.allocate(pod)
	if w.assigned {
		keepForeign(&w.known.Last, &pod.Status)
		return
	}
	w.assigned = true
	w.known.Last = *pod.Status.DeepCopy()
	if pod.Status.StartTime != nil {
		w.known.Start = pod.Status.StartTime.Time
	}
	w.recallHealth()
}

// recallHealth takes the health of running attempts from the server's status until this agent's probes have run.
func (w *worker) recallHealth() {
	for c := range containers(w.desired.Pod) {
		last := w.known.latest(c.Name)
		h := &w.known.track(c.Name).Health
		if last == nil || h.ID == "" || h.ID != last.ID {
			continue
		}
		recalled := newHealth(c, last, &w.known.Last)
		if recalled.Started && !h.Started {
			h.Started = true
			w.endProbes(h.ID) // they restart, without the startup probe
		}
		if !h.Probed {
			h.Ready = recalled.Ready
		}
	}
}

// keepForeign copies the conditions that the agent does not own from the server's status to last.
func keepForeign(last, server *corev1.PodStatus) {
	var conditions []corev1.PodCondition
	for _, c := range last.Conditions {
		if ours(c.Type) {
			conditions = append(conditions, c)
		}
	}
	for _, c := range server.Conditions {
		if !ours(c.Type) {
			conditions = append(conditions, c)
		}
	}
	last.Conditions = conditions
}

// inspect updates back-off and health of containers that a fresh look shows with a new attempt.
func (w *worker) inspect() {
	o := w.known
	for c := range containers(w.desired.Pod) {
		last := o.latest(c.Name)
		if last == nil || last.ID == "" {
			continue
		}
		t := o.track(c.Name)
		if t.Health.ID == last.ID {
			continue
		}
		switch before := o.previous(c.Name); {
		case t.Health.ID == "" && w.adopted:
			t.Backoff = recall(before, last)
		case before == nil || before.SpecHash != last.SpecHash:
			t.Backoff = backoff{}
		case o.takenAway(before):
		default:
			t.Backoff = t.Backoff.after(before.ran())
		}
		if last.failedStart() {
			t.Hold = problem{} // the attempt itself says what is wrong, and the back-off when to retry
		}
		t.Health = newHealth(c, last, &o.Last)
	}
}

// newHealth returns the initial health of a newly seen attempt, using the server's last status if that covers it.
func newHealth(c *corev1.Container, a *attempt, known *corev1.PodStatus) health {
	h := health{
		ID:      a.ID,
		Started: c.StartupProbe == nil,
		Ready:   c.ReadinessProbe == nil,
		Probed:  c.ReadinessProbe == nil,
	}
	if s := statusOf(known, c.Name); s != nil && s.ContainerID == containerIDPrefix+a.ID {
		h.Started = h.Started || ptr.Deref(s.Started, false)
		h.Ready = h.Ready || s.Ready
	}
	return h
}
