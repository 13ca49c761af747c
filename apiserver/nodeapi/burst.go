package nodeapi

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

const (
	// A burst begins after burstSize changes of Pods that come faster than burstRate per second. Creating and binding a
	// Pod are two changes, so a thousand new Pods are no burst.
	burstSize = 2000
	burstRate = 1000
	// burstGap is the pause that ends a burst. It is longer than the pauses between the scheduler's transactions.
	burstGap = 300 * time.Millisecond
	// maxBurstWait is how long a poll waits for the end of a burst. An engine needs as long to start a dozen Pods.
	maxBurstWait = 2 * time.Second
)

// burstDetector notices when thousands of Pods are being scheduled or deleted. The scheduler spreads Pods, so each of
// its transactions wakes hundreds of polls for one Pod each. A response and the reports that follow it cost more than
// creating and binding the Pod. So in a burst, polls wait and then respond with several Pods.
type burstDetector struct {
	changes *rate.Limiter

	mu  sync.Mutex
	end time.Time // when the burst ends unless more changes come; guarded by mu
}

func newBurstDetector() *burstDetector {
	return &burstDetector{changes: rate.NewLimiter(burstRate, burstSize)}
}

// observe counts one change of a Pod.
func (b *burstDetector) observe() {
	if b.changes.Allow() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.end = time.Now().Add(burstGap)
}

// wait returns when there is no burst, after maxBurstWait, or when ctx is done.
func (b *burstDetector) wait(ctx context.Context) {
	deadline := time.Now().Add(maxBurstWait)
	for {
		delay := min(b.remaining(), time.Until(deadline))
		if delay <= 0 || !backoff.Sleep(ctx, delay) {
			return
		}
	}
}

func (b *burstDetector) remaining() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Until(b.end)
}
