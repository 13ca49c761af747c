package routing

import (
	"context"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

// repairRetryDelay is the minimum time between two repairs of a failing subscriber. The subscriber's own failed writes
// may look like drift.
const repairRetryDelay = time.Second

// forwardDrift makes runSyncLoop call a subscriber whenever the subscriber reports drift, until ctx is done.
func (f *Follower) forwardDrift(ctx context.Context, r Subscriber) error {
	var last time.Time
	for {
		select {
		case <-r.Drifted:
		case <-ctx.Done():
			return nil
		}
		if f.isFailing(r.Name) {
			backoff.Sleep(ctx, repairRetryDelay-time.Since(last))
		}
		select {
		case f.drifted <- r:
			last = time.Now()
		case <-ctx.Done():
			return nil
		}
	}
}

func (f *Follower) isFailing(subscriber string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, failing := f.failing[subscriber]
	return failing
}
