// Package wakeup wakes the goroutines that do background work.
package wakeup

import (
	"context"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

// Signal tells one goroutine to look for work. It holds a token, not a queue: however often it is sent while that
// goroutine is busy, the goroutine wakes once.
type Signal chan struct{}

// New returns a Signal that has not been sent.
func New() Signal { return make(Signal, 1) }

// Send wakes the goroutine that waits now, or else the next one. It never blocks.
func (s Signal) Send() { Send(s) }

// Send is like Signal.Send for any channel with a capacity of 1.
func Send(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Wait blocks until the signal is sent. It returns false if ctx is done first.
func (s Signal) Wait(ctx context.Context) bool { return s.WaitOr(ctx, nil) }

// WaitOr is like Wait, but also returns true when due delivers. due may be nil.
func (s Signal) WaitOr(ctx context.Context, due <-chan time.Time) bool {
	select {
	case <-ctx.Done():
		return false
	case <-s:
	case <-due:
	}
	return true
}

// IsClosed reports whether a channel that is never sent on has been closed.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Every calls f in the background after each interval, until ctx is done or stop is called. stop waits for a running
// call to f.
func Every(ctx context.Context, interval time.Duration, f func()) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for backoff.Sleep(ctx, interval) {
			f()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
