package runtimetest

import (
	"context"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// listener holds the events that one Events sequence has not yielded yet. Duplicates are dropped, which bounds the
// queue.
type listener struct {
	mu      sync.Mutex
	pending []runtime.Event
	err     error
	wake    wakeup.Signal
}

func (f *Fake) listen() *listener {
	l := &listener{wake: wakeup.New()}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.listeners[l] = true
	return l
}

func (f *Fake) unlisten(l *listener) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.listeners, l)
}

func (l *listener) add(e runtime.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = lists.AppendNew(l.pending, e)
	l.wake.Send()
}

func (l *listener) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
	l.wake.Send()
}

// next waits for events, or for an error that ends the sequence.
func (l *listener) next(ctx context.Context) ([]runtime.Event, error) {
	if !l.wake.Wait(ctx) {
		return nil, context.Cause(ctx)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	events := l.pending
	l.pending = nil
	return events, l.err
}
