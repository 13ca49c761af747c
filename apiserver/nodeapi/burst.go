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
	// Beyond burstNodes nodes, both times grow with the cluster. So do the scheduler's pauses, and the cost of a
	// response to all nodes.
	burstNodes = 2000
)

// burstDetector notices when thousands of Pods are being scheduled or deleted. The scheduler spreads Pods, so each of
// its transactions wakes hundreds of polls for one Pod each. A response and the reports that follow it cost more than
// creating and binding the Pod. So in a burst, polls wait and then respond with several Pods.
type burstDetector struct {
	changes *rate.Limiter

	mu   sync.Mutex
	last time.Time // when a change last exceeded the rate; guarded by mu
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
	b.last = time.Now()
}

// wait returns when there is no burst, after maxBurstWait, or when ctx is done. nodes is the size of the cluster.
func (b *burstDetector) wait(ctx context.Context, nodes int) {
	scaled := func(d time.Duration) time.Duration { return d * time.Duration(max(nodes, burstNodes)) / burstNodes }
	deadline := time.Now().Add(scaled(maxBurstWait))
	for {
		end := b.lastChange().Add(scaled(burstGap))
		delay := min(time.Until(end), time.Until(deadline))
		if delay <= 0 || !backoff.Sleep(ctx, delay) {
			return
		}
	}
}

func (b *burstDetector) lastChange() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.last
}
