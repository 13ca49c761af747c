package gctune

import (
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"
)

func TestTrimIsDueOnlyAtRestAndAfterGrowth(t *testing.T) {
	const mib = 1 << 20
	for name, tc := range map[string]struct {
		elapsed         time.Duration
		allocated, held uint64
		want            bool
	}{
		"grown and at rest": {restWindow, mib, 30 * mib, true},
		"grown and busy":    {restWindow, 10 * mib, 30 * mib, false},
		"a short pause":     {time.Second, 0, 30 * mib, false},
		"hardly grown":      {restWindow, mib, 22 * mib, false},
	} {
		trim := trimmer{last: heapStats{at: time.Now()}, kept: 20 * mib}
		stats := heapStats{at: trim.last.at.Add(tc.elapsed), allocated: tc.allocated, held: tc.held}
		if got := trim.isDue(stats); got != tc.want {
			t.Errorf("%s: due is %t", name, got)
		}
	}
}

func TestTrimIsDueAgainWhenTheLiveHeapHasShrunk(t *testing.T) {
	for live, want := range map[uint64]bool{95: false, 85: true} {
		trim := trimmer{last: heapStats{at: time.Now()}, kept: 200, live: 100}
		if got := trim.isDue(heapStats{at: trim.last.at.Add(restWindow), held: 200, live: live}); got != want {
			t.Errorf("with a live heap of %d: due is %t", live, got)
		}
	}
}

func TestTrimIsDueWhenTheCacheHasDroppedEntries(t *testing.T) {
	for _, tc := range []struct {
		before, after int
		want          bool
	}{{4000, 2000, true}, {4000, 3500, false}, {150, 50, true}, {90, 0, false}, {50, 4000, false}} {
		trim := trimmer{last: heapStats{at: time.Now()}}
		trim.isDue(heapStats{at: trim.last.at.Add(restWindow), cached: tc.before})
		if got := trim.isDue(heapStats{at: trim.last.at.Add(restWindow), cached: tc.after}); got != tc.want {
			t.Errorf("from %d to %d entries: due is %t", tc.before, tc.after, got)
		}
	}
}

func TestTrimReturnsGarbageOnce(t *testing.T) {
	const garbage = 32 << 20
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	synctest.Test(t, func(t *testing.T) {
		go Trim(t.Context())
		chain(garbage)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		time.Sleep(10 * restWindow)
		runtime.ReadMemStats(&after)
		if n := after.NumGC - before.NumGC; n != 1 || after.HeapReleased < garbage/2 {
			t.Errorf("%d collections have returned %d of %d bytes", n, after.HeapReleased, garbage)
		}
	})
}

func TestSmallHeapIsReadLessOften(t *testing.T) {
	small, large := pauseAfter(heapStats{live: 16 << 20}), pauseAfter(heapStats{live: largeHeap / 2})
	if small <= large || large != pollInterval {
		t.Errorf("the pauses are %s for a small heap and %s for a larger one", small, large)
	}
}
