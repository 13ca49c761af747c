package node

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// lookEvery bounds how long a change can go unnoticed when its event was lost.
	lookEvery = 10 * time.Second
	// lookTimeout bounds one look: an engine that hangs must not hang the agent.
	lookTimeout = 10 * time.Second
	// After each look the looker sleeps restFactor times as long as the look took, within these bounds. So looks use at
	// most a sixth of a core while the engine is busy. The first look after an idle period starts at once.
	restFactor = 5
	minRest    = 20 * time.Millisecond
	maxRest    = 400 * time.Millisecond
	// eventsRetry is the delay before the agent resubscribes after the event stream ends.
	eventsRetry = 200 * time.Millisecond
)

// look is one listing of all Pods on the engine.
type look struct {
	Number uint64 // counts up: a look with a higher number began later
	Pods   []runtime.Pod
	Err    error
}

// looker looks at the engine when asked, when the engine reports a change, and periodically. One look serves all
// workers.
type looker struct {
	rt      runtime.Runtime
	log     *slog.Logger
	metrics *metrics
	wake    chan struct{} // capacity 1: a token, not a queue
	images  chan struct{} // capacity 1: the engine's images have changed

	mu   sync.Mutex
	next uint64 // number of the look that begins next; guarded by mu
}

func newLooker(rt runtime.Runtime, log *slog.Logger, m *metrics) *looker {
	return &looker{
		rt:      rt,
		log:     log,
		metrics: m,
		wake:    make(chan struct{}, 1),
		images:  make(chan struct{}, 1),
		next:    1,
	}
}

// fence returns the number of the first look that is sure to show everything done until now.
func (l *looker) fence() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.next
}

// request asks for a new look and returns its number.
func (l *looker) request() uint64 {
	n := l.fence()
	nudge(l.wake)
	return n
}

// nudge puts a token into wake, a channel with capacity 1, unless it holds one.
func nudge(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// once takes one look.
func (l *looker) once(ctx context.Context) look {
	l.mu.Lock()
	n := l.next
	l.next++
	l.mu.Unlock()
	ctx, cancel := context.WithTimeoutCause(ctx, lookTimeout, errEngineSilent)
	defer cancel()
	start := time.Now()
	pods, err := l.rt.Pods(ctx)
	l.metrics.looks.Observe(time.Since(start).Seconds())
	return look{Number: n, Pods: pods, Err: err}
}

// run looks until ctx ends and hands the looks to deliver, one after another.
func (l *looker) run(ctx context.Context, deliver func(look)) error {
	regular := time.NewTicker(lookEvery)
	defer regular.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.wake:
		case <-regular.C:
		}
		start := time.Now()
		got := l.once(ctx)
		if ctx.Err() != nil {
			return nil
		}
		deliver(got)
		if !pause(ctx, min(max(minRest, restFactor*time.Since(start)), maxRest)) {
			return nil
		}
	}
}

// follow asks for a look after each of the engine's events, until ctx ends. It reports the end of a container at once,
// with the number of the first look that shows it. Events may be lost whenever the stream begins or ends, so it asks
// for a look then, too.
func (l *looker) follow(ctx context.Context, ended func(e runtime.Event, shown uint64)) error {
	for ctx.Err() == nil {
		l.request()
		for event, err := range l.rt.Events(ctx) {
			if err != nil {
				if ctx.Err() == nil {
					l.log.Debug("engine events ended", "err", err)
				}
				break
			}
			if event.UID == "" {
				nudge(l.images)
			}
			if event.Images {
				continue
			}
			if shown := l.request(); event.Ended != "" {
				ended(event, shown)
			}
		}
		l.request()
		pause(ctx, eventsRetry)
	}
	return nil
}

// pause waits for d. It reports false if ctx ended.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
