package gctune

import (
	"context"
	"runtime/debug"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

const (
	// A process is at rest if it allocates less than restAllocRate bytes per second for restWindow. A router exceeds
	// that with a few new connections per second.
	restAllocRate = 256 << 10
	restWindow    = 10 * time.Second
	// regrowthPercent is how much a process must grow before it is trimmed again, because that costs a collection.
	regrowthPercent = 30
	// shrinkPercent is how much the live heap must shrink for another trim.
	shrinkPercent = 10
	// A cache must drop both droppedPercent of its entries and minDropped for another trim. Only a collection would
	// show that in the live heap, and a process at rest may run none for two minutes.
	droppedPercent = 25
	minDropped     = 100
)

// Trim returns garbage to the operating system whenever the process has come to rest, until ctx is done. The runtime
// would keep as much memory as the GC percentage allows, forever. A busy process is left alone.
func Trim(ctx context.Context) error {
	t := trimmer{last: readHeap()}
	for backoff.Sleep(ctx, restWindow) {
		t.observe(readHeap())
	}
	return nil
}

// trimmer decides when to return memory.
type trimmer struct {
	last heapStats // the reading at the start of the window
	kept uint64    // the least that the process has held since it was last trimmed
	live uint64    // the live heap at that time
	// mostCached is the most entries that the cache has had since then.
	mostCached int
}

func (t *trimmer) observe(stats heapStats) {
	if t.isDue(stats) {
		debug.FreeOSMemory()
		after := readHeap()
		t.kept, t.live, t.mostCached = after.held, after.live, stats.cached
	}
}

// isDue adds a reading, and reports whether to return memory now.
func (t *trimmer) isDue(stats heapStats) bool {
	elapsed := stats.at.Sub(t.last.at)
	if elapsed < restWindow {
		return false
	}
	rate := float64(stats.allocated-t.last.allocated) / elapsed.Seconds()
	t.last = stats
	t.kept = min(t.kept, stats.held)
	hasGrown := stats.held > t.kept*(100+regrowthPercent)/100
	hasLessToKeep := stats.live < t.live*(100-shrinkPercent)/100
	t.mostCached = max(t.mostCached, stats.cached)
	hasDropped := t.mostCached-stats.cached >= max(t.mostCached*droppedPercent/100, minDropped)
	return rate < restAllocRate && (hasGrown || hasLessToKeep || hasDropped)
}
