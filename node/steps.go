package node

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// engineTimeout bounds a step. If the engine takes longer, it is assumed to hang, and the step is cancelled and
// retried.
const engineTimeout = 2 * time.Minute

// begin starts an action in a goroutine. The outcome is sent to done, where run receives it.
func (w *worker) begin(ctx context.Context, a action, done chan<- step) {
	ctx, cancel := context.WithCancelCause(ctx)
	switch a.Verb {
	case pullImage, makeSandbox, startOne, runHook:
		w.mu.Lock()
		w.cancel = cancel
		if w.inbox.removal() {
			cancel(errSuperseded) // the removal arrived while run was choosing the action
		}
		w.mu.Unlock()
	}
	do := w.prepare(a)
	go func() {
		defer cancel(nil)
		effect, err := do(ctx)
		done <- step{action: a, effect: effect, err: err}
	}()
}

// end records the outcome of a step.
func (w *worker) end(s step) {
	w.mu.Lock()
	w.cancel = nil
	w.mu.Unlock()
	w.metrics.actions.WithLabelValues(string(s.action.Verb), outcome(s.err)).Inc()
	w.known.Now = time.Now()
	if s.effect != nil {
		s.effect(w.known)
	}
	if s.err == nil {
		w.delay = 0
		w.retry = time.Time{}
		return
	}
	w.lookFirst()
	if errors.Is(s.err, errSuperseded) {
		return
	}
	if s.effect == nil { // otherwise the effect says when to try again
		w.retryLater()
	}
	w.log.Debug("step not done", "action", s.action.Verb, "container", s.action.Container, "err", s.err)
}

// retryLater delays the next step, for longer after each failure.
func (w *worker) retryLater() {
	w.delay = double(w.delay, firstRetry, maxRetry)
	w.retry = time.Now().Add(w.delay)
}

// lookFirst forbids steps until a new look has shown the outcome of the last one.
func (w *worker) lookFirst() { w.view.halt(w.looker.request()) }

// effect records a step's outcome in the observed state.
type effect = func(o *observed)

// prepare returns the function that carries out an action. The function runs concurrently with run, so it captures
// copies of its inputs.
func (w *worker) prepare(a action) func(context.Context) (effect, error) {
	pod, c := w.desired.Pod, containerOf(w.desired.Pod, a.Container)
	switch a.Verb {
	case pullImage:
		return func(ctx context.Context) (effect, error) { return w.pull(ctx, pod, c, a.Attempt) }
	case makeSandbox:
		return func(ctx context.Context) (effect, error) { return w.sandbox(ctx, pod) }
	case endSandbox:
		return w.endSandbox
	case startOne:
		s := w.startOf(pod, c, a.Attempt)
		return func(ctx context.Context) (effect, error) { return w.start(ctx, s) }
	case runHook:
		t := w.targetOf(c, a.ID)
		return func(ctx context.Context) (effect, error) { return w.postStart(ctx, pod, t) }
	case killOne:
		v := victim{
			target:  w.targetOf(c, a.ID),
			State:   w.known.find(a.ID).State,
			Message: a.Message,
		}
		return w.thenLook(func(ctx context.Context) error { return w.stop(ctx, pod, v, a.Grace) })
	case killAll:
		victims := w.victims()
		return w.thenLook(func(ctx context.Context) error { return w.stopAll(ctx, pod, victims, a.Grace) })
	case unpause:
		return w.thenLook(func(ctx context.Context) error { return w.rt.UnpauseContainer(ctx, a.ID) })
	case relimit:
		return w.thenLook(func(ctx context.Context) error { return w.restoreLimits(ctx, pod, c, a.ID) })
	case resize:
		return func(ctx context.Context) (effect, error) { return w.resize(ctx, pod, c, a.ID) }
	case prune:
		return w.thenLook(func(ctx context.Context) error { return w.rt.RemoveContainer(ctx, a.ID) })
	case removePod:
		return func(ctx context.Context) (effect, error) { return w.remove(ctx, pod) }
	default:
		panic("node: no step for action " + string(a.Verb))
	}
}

// thenLook wraps an action whose outcome only a look can show.
func (w *worker) thenLook(do func(context.Context) error) func(context.Context) (effect, error) {
	return func(ctx context.Context) (effect, error) {
		if err := do(ctx); err != nil {
			return nil, err
		}
		return func(*observed) { w.lookFirst() }, nil
	}
}

// containerOf returns a container by name, nil if the Pod has none.
func containerOf(pod *corev1.Pod, name string) *corev1.Container {
	for c := range containers(pod) {
		if c.Name == name {
			return c
		}
	}
	return nil
}

// victims returns all attempts that have a process.
func (w *worker) victims() []victim {
	var all []*corev1.Container
	for c := range containers(w.desired.Pod) {
		all = append(all, c)
	}
	for name := range w.known.Attempts {
		if containerOf(w.desired.Pod, name) == nil { // the Pod's labels could not be read
			all = append(all, &corev1.Container{Name: name})
		}
	}
	var victims []victim
	for _, c := range all {
		for _, a := range w.known.Attempts[c.Name] {
			if a.alive() && a.ID != "" {
				victims = append(victims, victim{
					target:  w.targetOf(c, a.ID),
					State:   a.State,
					Message: "Stopping container " + c.Name,
				})
			}
		}
	}
	return victims
}

// hold sets *at to problem p and delays the retry. The delay doubles each time the step fails for the same reason.
func hold(o *observed, at *problem, p problem, first, most time.Duration) {
	p.Since = o.Now
	if at.Reason == p.Reason {
		p.Delay = at.Delay
	}
	p.Delay = double(p.Delay, first, most)
	p.Until = o.Now.Add(p.Delay)
	*at = p
}

// cancelled returns why a step was cancelled, nil if it failed by itself.
func cancelled(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, errSuperseded) || errors.Is(cause, context.Canceled) {
		return cause
	}
	if errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// sandbox makes the Pod's sandbox run.
func (w *worker) sandbox(ctx context.Context, pod *corev1.Pod) (effect, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, engineTimeout, errEngineSilent)
	defer cancel()
	if err := w.slots.acquire(ctx, &w.slots.sandboxes); err != nil {
		return nil, err
	}
	defer w.slots.release()
	got, err := w.rt.EnsureSandbox(ctx, pod)
	if err == nil {
		return func(o *observed) {
			o.Sandbox = got
			o.SandboxHold = problem{}
			w.view.expire(w.looker.fence())
			if o.anyAlive() { // the containers of the old sandbox are being killed
				w.recorder.normal(pod, "", "SandboxChanged",
					"Pod sandbox changed: its containers were ended and start anew in another"+at(got.IP))
				w.lookFirst()
			}
		}, nil
	}
	if stopped := cancelled(ctx, err); stopped != nil {
		return nil, stopped
	}
	if errors.Is(err, runtime.ErrNotConfigured) {
		return nil, err // the network is configured as soon as a server answers
	}
	w.recorder.warning(pod, "", "FailedCreatePodSandBox", "Failed to create pod sandbox: "+err.Error())
	return func(o *observed) {
		p := problem{Reason: "FailedCreatePodSandBox", Message: err.Error()}
		hold(o, &o.SandboxHold, p, firstRetry, maxRetry)
	}, err
}

// endSandbox frees the processes, address and host ports of an ended Pod's sandbox.
func (w *worker) endSandbox(ctx context.Context) (effect, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, engineTimeout, errEngineSilent)
	defer cancel()
	if err := w.rt.EndSandbox(ctx, w.ref.UID); err != nil {
		return nil, err
	}
	return func(o *observed) {
		o.Sandbox.Running = false
		o.Sandbox.Held = false
		w.lookFirst()
	}, nil
}

// at returns " at ADDRESS" for the end of a message, or "" if the address is unknown.
func at(address netip.Addr) string {
	if !address.IsValid() {
		return ""
	}
	return " at " + address.String()
}

// remove removes all that is left of the Pod.
func (w *worker) remove(ctx context.Context, pod *corev1.Pod) (effect, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, engineTimeout, errEngineSilent)
	defer cancel()
	w.unmountFiles()
	if err := w.rt.RemovePod(ctx, w.ref.UID); err != nil {
		if cancelled(ctx, err) == nil {
			w.recorder.warning(pod, "", "FailedKillPod", "error killing pod: "+err.Error())
		}
		return nil, err
	}
	return func(o *observed) { o.Removed = true }, nil
}

// postStart runs the hook of an attempt that has just started. If the hook fails, the attempt will be replaced.
func (w *worker) postStart(ctx context.Context, pod *corev1.Pod, t target) (effect, error) {
	err := hook(ctx, w.rt, t.Container.Lifecycle.PostStart, t)
	if err != nil {
		if stopped := cancelled(ctx, err); stopped != nil {
			return nil, stopped
		}
		w.recorder.warning(pod, t.Container.Name, "FailedPostStartHook", "PostStartHook failed")
	}
	return func(o *observed) {
		track := o.track(t.Container.Name)
		track.Hook = 0
		if err != nil && track.Health.ID == t.ID {
			track.Health.Sick = &sickness{Message: "FailedPostStartHook"}
		}
	}, nil
}

// startOf gathers the inputs for starting attempt n of a container.
func (w *worker) startOf(pod *corev1.Pod, c *corev1.Container, n int) start {
	s := start{
		pod:       pod,
		container: c,
		attempt:   n,
		image:     w.known.track(c.Name).Image.ID,
		sandbox:   w.known.Sandbox,
		config:    w.known.Config,
		first:     !w.known.anyAttempt(),
	}
	if last := w.known.latest(c.Name); last != nil && last.SpecHash == runtime.ContainerHash(c) {
		s.env = slices.Clone(last.Env)
	}
	s.data = envData{Pod: pod, HostIPs: w.hostIPs, Allocatable: maps.Clone(w.allocatable)}
	if s.sandbox.IP.IsValid() {
		s.data.PodIP = s.sandbox.IP.String()
	}
	return s
}

// configOf fetches the ConfigMaps and Secrets that the Pod's environment refers to.
func (w *worker) configOf(ctx context.Context) (link.ConfigResponse, error) {
	return w.client.Config(ctx, link.ConfigRequest{Node: w.node, Pod: w.ref})
}
