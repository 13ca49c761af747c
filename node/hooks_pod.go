package node

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// statusHooks holds what features add to the status of one Pod. It belongs to the Pod's worker.
type statusHooks struct {
	redacted   []hook.Watcher
	verbatim   []hook.Watcher
	pollers    []hook.Poller
	conditions []corev1.PodConditionType
}

func newStatusHooks(all hooks) (h statusHooks) {
	for i := range all {
		for _, part := range all[i].PodStatus {
			var watcher hook.Watcher = statelessWatcher(part.Add)
			if part.NewWatcher != nil {
				watcher = part.NewWatcher()
			}
			if part.IsVerbatim {
				h.verbatim = append(h.verbatim, watcher)
			} else {
				h.redacted = append(h.redacted, watcher)
			}
			if poller, ok := watcher.(hook.Poller); ok {
				h.pollers = append(h.pollers, poller)
			}
			h.conditions = append(h.conditions, part.Condition)
		}
	}
	return h
}

type statelessWatcher func(*hook.PodState, *hook.Status)

func (add statelessWatcher) AddToStatus(_ context.Context, p *hook.PodState, s *hook.Status) {
	add(p, s)
}

// nextPoll returns when to call poll, or the zero time.
func (h *statusHooks) nextPoll() (at time.Time) {
	for _, poller := range h.pollers {
		at = times.Sooner(at, poller.NextPoll())
	}
	return at
}

// poll calls the pollers that are due first, and reports whether the status may have changed.
func (h *statusHooks) poll(now time.Time) (changed bool) {
	due := h.nextPoll()
	for _, poller := range h.pollers {
		if poller.NextPoll().Equal(due) && poller.Poll(now) {
			changed = true
		}
	}
	return changed
}

// fullStatus returns the Pod's status with the parts of all features, and without its secret values.
func (w *podWorker) fullStatus(ctx context.Context) *hook.Status {
	s := &hook.Status{PodStatus: podStatus(w.desired, w.observed)}
	state := hookState(w.desired, w.observed)
	state.IsReported = w.assigned && !w.desired.Gone
	for _, watcher := range w.statusHooks.redacted {
		watcher.AddToStatus(ctx, state, s)
	}
	w.redactStatus(&s.PodStatus)
	for _, watcher := range w.statusHooks.verbatim {
		watcher.AddToStatus(ctx, state, s)
	}
	return s
}

func hookState(d desiredState, o *observedState) *hook.PodState {
	state := &hook.PodState{
		Pod:           d.Pod,
		Now:           o.Now,
		StartTime:     o.StartTime,
		Sandbox:       o.Sandbox,
		Config:        o.Config,
		LastStatus:    &o.LastStatus,
		IsAlive:       o.anyAlive(),
		IsTerminating: d.terminating(),
	}
	for c := range containers(d.Pod) {
		if last := o.latest(c.Name); last != nil {
			state.Instances = append(state.Instances, hook.Instance{
				Container:     &last.Container,
				Spec:          c,
				RunsInSandbox: last.alive() && o.inCurrentSandbox(last),
				ExitedAt:      last.exitedAt(),
			})
		}
	}
	return state
}

func hookStart(req startRequest, config nodeproto.ConfigResponse) *hook.Start {
	return &hook.Start{
		Pod:       req.pod,
		Container: req.container,
		Attempt:   req.attempt,
		IsFirst:   req.isFirstStart,
		Sandbox:   req.sandbox,
		Config:    config,
	}
}

// instancesWithLogs returns copies for hook.Removal.
func (o *observedState) instancesWithLogs() map[string][]runtime.Container {
	found := map[string][]runtime.Container{}
	for name, all := range o.Instances {
		for _, inst := range slices.Backward(all) {
			if inst.ID != "" && !inst.Lost && inst.State != runtime.Created {
				found[name] = append(found[name], inst.Container)
			}
		}
	}
	return found
}
