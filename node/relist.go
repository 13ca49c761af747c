package node

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// relistPeriod bounds how long a change can go unnoticed when its event was lost.
	relistPeriod = 10 * time.Second
	// After each relist the relister sleeps relistSleepFactor times as long as a relist takes, within these bounds. So
	// relists use about a sixth of a core while the engine is busy. The first relist after an idle period starts
	// immediately.
	relistSleepFactor = 5
	minRelistSleep    = 20 * time.Millisecond
	maxRelistSleep    = 400 * time.Millisecond
	// relistBurst relists that a worker waits for may cut that sleep short, and then one more each second. That is
	// enough for the rollout of a few services.
	relistBurst = 15
	// eventsRetryDelay is the delay before the agent resubscribes after the event stream ends.
	eventsRetryDelay = 200 * time.Millisecond
)

// relistResult is one listing of all Pods on the engine.
type relistResult struct {
	Number uint64 // sequence number: a relist with a higher number began later
	Pods   []runtime.Pod
	Err    error
}

// relister lists the engine's containers on request, when the engine reports a change, and periodically. One relist
// serves all workers.
type relister struct {
	rt              runtime.Runtime
	log             *slog.Logger
	metrics         *metrics
	wake            wakeup.Signal
	onImagesChanged func(runtime.Event)
	awaited         wakeup.Signal // ends the sleep after a relist
	burst           *rate.Limiter

	mu   sync.Mutex
	next uint64 // number of the relist that begins next; guarded by mu
}

func newRelister(rt runtime.Runtime, log *slog.Logger, m *metrics) *relister {
	return &relister{
		rt:              rt,
		log:             log,
		metrics:         m,
		wake:            wakeup.New(),
		onImagesChanged: func(runtime.Event) {},
		awaited:         wakeup.New(),
		burst:           rate.NewLimiter(1, relistBurst),
		next:            1,
	}
}

// fence returns the number of the first relist that is sure to show everything done so far.
func (r *relister) fence() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.next
}

// request asks for a new relist and returns its number.
func (r *relister) request() uint64 {
	n := r.fence()
	r.wake.Send()
	return n
}

// requestNow is like request, for a worker whose container has stopped or started. It needs a relist to go on.
func (r *relister) requestNow() uint64 {
	n := r.request()
	if r.burst.Allow() {
		r.awaited.Send()
	}
	return n
}

// relist lists all Pods on the engine once. onSlow is passed to watchForSlowEngine.
func (r *relister) relist(ctx context.Context, onSlow func(error)) relistResult {
	r.mu.Lock()
	n := r.next
	r.next++
	r.mu.Unlock()
	ctx, cancel := context.WithTimeoutCause(ctx, runtime.ListTimeout, runtime.ErrTimeout)
	defer cancel()
	defer watchForSlowEngine(onSlow)()
	start := time.Now()
	pods, err := r.rt.Pods(ctx)
	r.metrics.relistDuration.Observe(time.Since(start).Seconds())
	return relistResult{Number: n, Pods: pods, Err: err}
}

// run relists until ctx is done and hands the results to deliver, one after another.
func (r *relister) run(ctx context.Context, deliver func(relistResult)) error {
	ticks := wakeup.Tick(ctx, relistPeriod)
	var lastTook time.Duration
	for {
		if !r.wake.WaitOr(ctx, ticks) {
			return nil
		}
		start := time.Now()
		result := r.relist(ctx, func(slowErr error) { deliver(relistResult{Err: slowErr}) })
		if ctx.Err() != nil {
			return nil
		}
		deliver(result)
		// A single slow relist has only waited for a container that is stopping, and a successor may wait for the next.
		took := time.Since(start)
		cost := min(took, lastTook)
		lastTook = took
		if !r.awaited.WaitOr(ctx, time.After(min(max(minRelistSleep, relistSleepFactor*cost), maxRelistSleep))) {
			return nil
		}
	}
}

// watchEvents asks for a relist after each of the engine's events, until ctx is done. It reports the exit of a
// container immediately, with the number of the first relist that shows the exit. Events may be lost whenever the
// stream begins or ends, so watchEvents also asks for a relist at those times.
func (r *relister) watchEvents(ctx context.Context, onExit func(e runtime.Event, firstRelist uint64)) error {
	for ctx.Err() == nil {
		r.request()
		for event, err := range r.rt.Events(ctx) {
			if err != nil {
				if ctx.Err() == nil {
					r.log.Debug("engine event stream closed", "err", err)
				}
				break
			}
			if event.UID == "" {
				r.onImagesChanged(event)
			}
			if event.Images {
				continue
			}
			if event.Exited == "" {
				r.request()
			} else { // the next step of a rollout may wait for the exit code
				onExit(event, r.requestNow())
			}
		}
		r.request()
		backoff.Sleep(ctx, eventsRetryDelay)
	}
	return nil
}
