package node

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// fallbackDelay is how long Fallback waits at its start, so that it knows from the engine's events which containers
// somebody has stopped, and does not slow down an agent that restarts immediately. It is also the delay after a restart
// that was not possible.
const fallbackDelay = time.Second

// Fallback restarts the containers of Pods with the option restartInPlace while the agent is down (P5). It creates and
// mounts nothing: a container starts again only in the sandbox in which it has exited.
type Fallback struct {
	Runtime runtime.Runtime
	// Restart starts the given instance in a container that has exited.
	Restart        func(ctx context.Context, id string, attempt, retries int) error
	DataDir        string // as in Config
	IsAgentRunning func() bool
	Log            *slog.Logger
}

// Run restarts containers until ctx is done.
func (f Fallback) Run(ctx context.Context) error {
	relister := newRelister(f.Runtime, f.Log, newMetrics(nil))
	relists := make(chan relistResult)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return relister.watchEvents(ctx, func(runtime.Event, uint64) {}) })
	g.Go(func() error {
		if !backoff.Sleep(ctx, fallbackDelay) {
			return nil
		}
		return relister.run(ctx, func(relist relistResult) {
			select {
			case relists <- relist:
			case <-ctx.Done():
			}
		})
	})
	g.Go(func() error {
		f.follow(ctx, relister, relists)
		return nil
	})
	return g.Wait()
}

// follow acts on each relist that shows its earlier restarts.
func (f Fallback) follow(ctx context.Context, relister *relister, relists <-chan relistResult) {
	observed := map[types.UID]*observedState{}
	var wakeAt time.Time
	var fence uint64
	for {
		select {
		case <-ctx.Done():
			return
		case <-timerAt(wakeAt):
			wakeAt, fence = time.Time{}, relister.request()
		case relist := <-relists:
			if relist.Err != nil || relist.Number < fence {
				continue
			}
			wakeAt = f.restartDue(ctx, relist.Pods, observed)
		}
	}
}

// restartDue restarts the containers whose back-off has ended. It returns when to relist, or zero to wait for an event.
func (f Fallback) restartDue(
	ctx context.Context, pods []runtime.Pod, observed map[types.UID]*observedState,
) (wakeAt time.Time) {
	saved := checkpoint.Load(f.DataDir, f.Log)
	for _, p := range pods {
		uid := p.Pod.UID
		if !dockeropts.RestartsInPlace(p.Pod) || saved.IsHeld(uid) {
			continue
		}
		if observed[uid] == nil {
			observed[uid] = newObservedState()
			observed[uid].Adopted = true
		}
		o := observed[uid]
		o.Now = time.Now()
		o.applyRelist(p)
		o.trackNewInstances(p.Pod)
		last, startAt := nextFallbackRestart(desiredState{Pod: p.Pod}, o)
		switch {
		case last == nil:
		case startAt.After(o.Now):
			wakeAt = times.Sooner(wakeAt, startAt)
		case f.IsAgentRunning() || f.Restart(ctx, last.ID, last.Attempt+1, nextRetries(p.Pod, o, last)) != nil:
			wakeAt = times.Sooner(wakeAt, time.Now().Add(fallbackDelay))
		default:
			wakeAt = o.Now // a relist that has already begun may not show the restart
		}
	}
	return wakeAt
}

// nextFallbackRestart returns the instance to restart next, and when. It returns nil if there is none, or if the Pod
// needs a new network first, which only the agent can give it.
func nextFallbackRestart(d desiredState, o *observedState) (next *containerInstance, startAt time.Time) {
	_, needsNetwork := nextNetworkResetAction(d, o)
	if needsNetwork || d.Pod.Spec.RestartPolicy != corev1.RestartPolicyAlways {
		return nil, time.Time{}
	}
	for c := range containers(d.Pod) {
		last := restartable(d.Pod, o, c)
		if last == nil || !o.exitedByItself(last) {
			continue
		}
		isApp := slices.ContainsFunc(d.Pod.Spec.Containers, func(a corev1.Container) bool { return a.Name == c.Name })
		shouldRun := podstatus.IsSidecar(c) || isApp && wantsStart(d, o, last)
		if at := earliestStart(o, c); shouldRun && (next == nil || at.Before(startAt)) {
			next, startAt = last, at
		}
	}
	return next, startAt
}

// recordHold tells Fallback whether the Pod's containers must stay stopped. A hold lasts until one of them runs again:
// a move may have sealed their volume in the meantime.
func (w *podWorker) recordHold() {
	o := w.observed
	switch {
	case !dockeropts.RestartsInPlace(w.desired.Pod):
	case w.desired.terminating() || o.ShuttingDown || o.CopyStop || o.Eviction.Message != "":
		w.checkpoint.Hold(w.ref.UID)
	case o.anyAlive():
		w.checkpoint.Release(w.ref.UID)
	}
}
