// Package gctune decides how much garbage the process may hold before it is collected. A process whose heap stays small
// needs only Limit. A server also runs Adapt, because its heap may be large. A process that allows much
// garbage for the sake of speed runs Trim.
//
// A fixed percentage with debug.SetMemoryLimit would be simpler, but costs more. After a burst of garbage on a live
// heap of 400 MiB (BenchmarkBurst):
//
//	             processor time   memory kept
//	Adapt                 7.7 s       461 MiB
//	fixed 25 %           18.4 s       618 MiB
//	fixed 50 %           10.3 s       793 MiB
//	fixed 100 %           9.0 s      1165 MiB
package gctune

import (
	"context"
	"os"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

const (
	// gcPercent lets garbage grow to half of the live heap. With Go's default of 100, loading 4 000 objects is no
	// faster, and peak memory is 10 % higher.
	gcPercent = 50
	// gcPercentIdle is for a heap above largeHeap with a low allocation rate. On a small heap it would save next to
	// nothing. It is raised, up to gcPercent, to allow minIdleHeadroom of garbage. Otherwise a server with 2 000 nodes
	// collects every second, which delays watches.
	gcPercentIdle   = 25
	minIdleHeadroom = 80 << 20
	// gcPercentBusy is for a heap above minBusyHeap with a high allocation rate. If the heap would exceed maxBusyHeap,
	// the percentage is reduced, but never below gcPercent. Below minBusyHeap, collections are cheap, and the higher
	// percentage would raise the peak by a tenth when 10 000 Pods start.
	gcPercentBusy = 100
	minBusyHeap   = 256 << 20
	maxBusyHeap   = 900 << 20
	largeHeap     = 128 << 20
	// busyAllocRate is the allocation rate, in bytes per second averaged over busyWindow, above which a heap counts as
	// busy. A cluster of 2 000 nodes with 200 Pod changes a second allocates at half this rate, even during a snapshot.
	// Starting thousands of Pods allocates at twice this rate, even on a slow machine.
	busyAllocRate = 45 << 20
	busyWindow    = 5 * pollInterval
	idleAfter     = 5 * time.Second
)

// Limit makes the garbage collector run more often than by default, which saves memory at little CPU cost. It
// does nothing if $GOGC is set.
func Limit() {
	setGCPercent(gcPercent)
}

func setGCPercent(percent int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(percent)
	}
}

// heapStats is a reading of the runtime's counters.
type heapStats struct {
	at        time.Time
	live      uint64 // bytes that survived the last collection
	allocated uint64 // bytes allocated since the process started
	held      uint64 // bytes of the host's memory that the runtime holds
	cached    int    // entries of the cache that Adapt is given
}

func readHeap() heapStats {
	samples := []runtimemetrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	runtimemetrics.Read(samples)
	return heapStats{
		at:        time.Now(),
		live:      samples[0].Value.Uint64(),
		allocated: samples[1].Value.Uint64(),
		held:      samples[2].Value.Uint64() - samples[3].Value.Uint64(),
	}
}

// tuner chooses the GC percentage.
type tuner struct {
	readings []heapStats // readings of the last busyWindow, the newest last
	busyAt   time.Time   // when the heap was last busy
	isIdle   bool        // the heap is large, and has not been busy for a while
	percent  int         // allowed garbage, as a percentage of the live heap
}

// observe adds a reading, and reports whether the percentage has changed.
func (t *tuner) observe(stats heapStats) (changed bool) {
	first := t.readings[0]
	if rate := float64(stats.allocated-first.allocated) / stats.at.Sub(first.at).Seconds(); rate >= busyAllocRate {
		t.busyAt = stats.at
	}
	t.readings = append(t.readings, stats)
	if stats.at.Sub(first.at) >= busyWindow {
		t.readings = t.readings[1:]
	}
	before := t.percent
	t.percent = gcPercent
	t.isIdle = stats.live > largeHeap && stats.at.Sub(t.busyAt) >= idleAfter
	if t.isIdle {
		t.percent = min(max(int(minIdleHeadroom*100/stats.live), gcPercentIdle), gcPercent)
	} else if stats.live > minBusyHeap {
		headroom := (maxBusyHeap - int64(stats.live)) * 100 / int64(stats.live)
		t.percent = int(min(max(headroom, gcPercent), gcPercentBusy))
	}
	return t.percent != before
}

// pollInterval is how often the heap is read. A burst of thousands of Pods is over within seconds.
const pollInterval = time.Second

// pauseAfter returns the time until the next reading. A small heap is far from any change of the percentage.
func pauseAfter(stats heapStats) time.Duration {
	if stats.live < largeHeap/4 {
		return busyWindow
	}
	return pollInterval
}

// Adapt adjusts the garbage collector to the size and the activity of the heap until ctx is done. It includes Trim.
// cached returns the number of entries in a cache that drops them as they expire.
func Adapt(ctx context.Context, cached func() int) error {
	stats := readHeap()
	t := tuner{readings: []heapStats{stats}, percent: gcPercent}
	trim := trimmer{last: stats}
	for backoff.Sleep(ctx, pauseAfter(stats)) {
		stats = readHeap()
		stats.cached = cached()
		t.adjust(stats)
		trim.observe(stats)
	}
	return nil
}

// adjust applies the percentage that suits a reading.
func (t *tuner) adjust(stats heapStats) {
	wasIdle := t.isIdle
	if t.observe(stats) {
		setGCPercent(t.percent)
	}
	if t.isIdle && !wasIdle { // the runtime would keep more than a tenth of the heap for minutes
		debug.FreeOSMemory()
	}
}
