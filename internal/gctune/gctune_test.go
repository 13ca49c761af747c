package gctune

import (
	"testing"
	"time"
)

func TestGCPercentFollowsHeapSizeAndAllocationRate(t *testing.T) {
	const mib = 1 << 20
	for name, tc := range map[string]struct {
		live, allocated uint64 // allocated is a constant rate per second
		want            int
	}{
		"small and idle":             {live: 100 * mib, allocated: 0, want: gcPercent},
		"small and busy":             {live: 100 * mib, allocated: 200 * mib, want: gcPercent},
		"medium and idle":            {live: 200 * mib, allocated: 40 * mib, want: 40}, // 80 MiB of room
		"large and idle":             {live: 400 * mib, allocated: 40 * mib, want: gcPercentIdle},
		"medium and busy":            {live: 200 * mib, allocated: 200 * mib, want: gcPercent},
		"large and busy":             {live: 300 * mib, allocated: 200 * mib, want: gcPercentBusy},
		"very large and busy":        {live: 500 * mib, allocated: 200 * mib, want: 80}, // 400 MiB of room
		"huge and busy":              {live: 1000 * mib, allocated: 200 * mib, want: gcPercent},
		"huge and idle":              {live: 2000 * mib, allocated: 40 * mib, want: gcPercentIdle},
		"above maxBusyHeap and busy": {live: 2000 * mib, allocated: 200 * mib, want: gcPercent},
	} {
		t.Run(name, func(t *testing.T) {
			now := heapStats{at: time.Now(), live: tc.live}
			g := tuner{readings: []heapStats{now}, percent: gcPercent}
			for range 20 {
				now.at = now.at.Add(time.Second)
				now.allocated += tc.allocated
				g.observe(now)
			}
			if g.percent != tc.want {
				t.Errorf("%d, want %d", g.percent, tc.want)
			}
		})
	}
}

// A burst makes the heap busy immediately, but the heap counts as idle only after a delay.
func TestGCPercentRisesImmediatelyAndFallsLater(t *testing.T) {
	const mib = 1 << 20
	now := heapStats{at: time.Now(), live: 400 * mib}
	g := tuner{readings: []heapStats{now}, percent: gcPercent}
	after := func(allocated uint64) (changed bool) {
		now.at = now.at.Add(time.Second)
		now.allocated += allocated
		return g.observe(now)
	}
	after(mib)
	if g.percent != gcPercentIdle {
		t.Errorf("%d at first, want %d", g.percent, gcPercentIdle)
	}
	if !after(500*mib) || g.percent != gcPercentBusy {
		t.Errorf("%d in the first second of a burst, want %d", g.percent, gcPercentBusy)
	}
	quiet := time.Duration(0)
	for g.percent == gcPercentBusy && quiet < time.Minute {
		quiet += time.Second
		after(mib)
	}
	if g.percent != gcPercentIdle || quiet < idleAfter || quiet > busyWindow+idleAfter {
		t.Errorf("%d %s after a burst, want %d after %s to %s", g.percent, quiet, gcPercentIdle, idleAfter,
			busyWindow+idleAfter)
	}
}
