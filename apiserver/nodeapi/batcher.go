package nodeapi

import (
	"context"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

// batchInterval is the interval at which reports are written while they keep coming. A Raft log entry has a fixed cost,
// however many reports it holds, and each entry wakes every watcher of the store.
const batchInterval = 20 * time.Millisecond

// batcher batches calls that arrive in quick succession. The first call proceeds immediately. Calls that arrive within
// batchInterval of it proceed together at the end of that interval. The zero value is ready to use.
type batcher struct {
	mu   sync.Mutex
	last time.Time // when the latest batch proceeds, which may be in the future; guarded by mu
}

// wait waits until the caller's batch may proceed.
func (b *batcher) wait(ctx context.Context) error {
	now := time.Now()
	if wait := b.nextBatchTime(now).Sub(now); wait > 0 && !backoff.Sleep(ctx, wait) {
		return context.Cause(ctx)
	}
	return nil
}

// nextBatchTime returns when a call that arrives now may proceed.
func (b *batcher) nextBatchTime(now time.Time) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch since := now.Sub(b.last); {
	case since >= batchInterval:
		b.last = now
	case since > 0: // the previous batch has started
		b.last = b.last.Add(batchInterval)
	}
	return b.last
}
