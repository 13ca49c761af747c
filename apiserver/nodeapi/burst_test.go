package nodeapi

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

func TestBurstDetectorWaitsOnlyDuringABurst(t *testing.T) {
	const interval = 110 * time.Millisecond
	for name, tc := range map[string]struct {
		nodes         int
		first         int // changes before the wait
		rounds, count int // later changes: count of them after each interval
		want          time.Duration
	}{
		"no change":              {},
		"a thousand Pods":        {first: burstSize},
		"a short burst":          {first: burstSize + 1, want: burstGap},
		"slow changes afterward": {first: burstSize + 1, rounds: 100, count: 50, want: burstGap},
		"a longer burst":         {first: burstSize + 1, rounds: 5, count: 500, want: 5*interval + burstGap},
		"a large cluster":        {first: burstSize + 1, nodes: 2 * burstNodes, want: 2 * burstGap},
		"a very long burst":      {first: burstSize + 1, rounds: 100, count: 500, want: maxBurstWait},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBurstDetector()
				observe := func(count int) {
					for range count {
						b.observe()
					}
				}
				observe(tc.first)
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				go func() {
					for i := 0; i < tc.rounds && backoff.Sleep(ctx, interval); i++ {
						observe(tc.count)
					}
				}()
				began := time.Now()
				b.wait(ctx, tc.nodes)
				if got := time.Since(began); got != tc.want {
					t.Errorf("waited %s, want %s", got, tc.want)
				}
			})
		})
	}
}
