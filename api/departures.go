package api

import (
	"context"
	"sync"
	"time"
)

// departEvery is the interval at which reports are written while they keep coming. Each log entry costs a server the
// same, however many reports it holds, and wakes everyone who follows the store.
const departEvery = 20 * time.Millisecond

// departures batches calls that arrive in quick succession. The first call proceeds at once. Calls that arrive within
// departEvery of it proceed together at the end of that interval. The zero value is ready to use.
type departures struct {
	mu   sync.Mutex
	last time.Time // the latest departure, which may be in the future; guarded by mu
}

// depart waits until the caller's batch may proceed.
func (d *departures) depart(ctx context.Context) error {
	now := time.Now()
	wait := d.next(now).Sub(now)
	if wait <= 0 {
		return nil
	}
	select {
	case <-time.After(wait):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// next returns the departure time for a call that arrives now.
func (d *departures) next(now time.Time) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch since := now.Sub(d.last); {
	case since >= departEvery:
		d.last = now
	case since > 0: // the previous batch has left
		d.last = d.last.Add(departEvery)
	}
	return d.last
}
