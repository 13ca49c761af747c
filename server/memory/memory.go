// Package memory decides how much garbage the process may hold before it is collected. Start at Limit for a process
// that stays small, and add Adapt for a server, whose heap may be large.
//
// A fixed percentage with debug.SetMemoryLimit would be simpler, but costs more. After a burst of garbage on a live
// heap of 400 MiB (BenchmarkBurst):
//
//	             processor time   memory kept
//	Adapt                 7.7 s       461 MiB
//	fixed 25 %           18.4 s       618 MiB
//	fixed 50 %           10.3 s       793 MiB
//	fixed 100 %           9.0 s      1165 MiB
package memory

import (
	"context"
	"os"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"time"
)

const (
	// gcPercent lets garbage grow to half of the live heap. With Go's default, 100, the memory peaks a tenth higher
	// while 4 000 objects are loaded, which takes the same time.
	gcPercent = 50
	// gcPercentCalm is for a heap above largeHeap that allocates little. It saves 80 MB of 550 with 2 000 nodes and
	// 20 000 Pods. On a small heap it would save next to nothing.
	gcPercentCalm = 25
	// gcPercentBusy is for a heap above largeHeap that allocates much. When 50 000 Pods start, it takes 12 to 14 % less
	// processor time than 100. The percentage is lower if the heap would exceed heapBusy, but at least gcPercent: a
	// server with 5 000 nodes and 150 000 Pods must stay below 1.5 GB.
	gcPercentBusy = 200
	heapBusy      = 1150 << 20
	largeHeap     = 128 << 20
	// busy is the allocation rate, in bytes per second averaged over busyFor, above which a heap counts as busy. A
	// cluster of 2 000 nodes with 200 Pod changes a second allocates half that, even during a snapshot. Starting
	// thousands of Pods allocates twice that, even on a slow machine.
	busy      = 45 << 20
	busyFor   = 5 * lookEvery
	calmAfter = 5 * time.Second
)

// Limit makes the garbage collector run more often than by default, which saves memory for little processor time. It
// does nothing if $GOGC is set.
func Limit() {
	setGCPercent(gcPercent)
}

func setGCPercent(percent int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(percent)
	}
}

// heap is a reading of the runtime's counters.
type heap struct {
	at        time.Time
	live      uint64 // bytes that survived the last collection
	allocated uint64 // bytes since the start
}

func readHeap() heap {
	samples := []runtimemetrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	runtimemetrics.Read(samples)
	return heap{time.Now(), samples[0].Value.Uint64(), samples[1].Value.Uint64()}
}

// allowance decides how much garbage there may be.
type allowance struct {
	seen    []heap    // readings of the last busyFor, the newest last
	busyAt  time.Time // when the heap was last busy
	percent int       // allowed garbage, as a percentage of the live heap
}

// see adds a reading, and reports whether the percentage has changed.
func (g *allowance) see(now heap) (changed bool) {
	first := g.seen[0]
	if rate := float64(now.allocated-first.allocated) / now.at.Sub(first.at).Seconds(); rate >= busy {
		g.busyAt = now.at
	}
	if g.seen = append(g.seen, now); now.at.Sub(first.at) >= busyFor {
		g.seen = g.seen[1:]
	}
	before := g.percent
	g.percent = gcPercent
	if now.live > largeHeap && now.at.Sub(g.busyAt) >= calmAfter {
		g.percent = gcPercentCalm
	} else if now.live > largeHeap {
		room := (heapBusy - int64(now.live)) * 100 / int64(now.live)
		g.percent = int(min(max(room, gcPercent), gcPercentBusy))
	}
	return g.percent != before
}

// lookEvery is how often the heap is read. A burst of thousands of Pods is over within seconds.
const lookEvery = time.Second

// Adapt adjusts the garbage collector to the size and the activity of the heap until ctx ends.
func Adapt(ctx context.Context) error {
	g := allowance{seen: []heap{readHeap()}, percent: gcPercent}
	for {
		select {
		case <-time.After(lookEvery):
			if g.see(readHeap()) {
				setGCPercent(g.percent)
				giveBack(g.percent)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// giveBack returns free memory to the system after a burst. The runtime would keep more than a tenth of the heap for
// minutes.
func giveBack(percent int) {
	if percent == gcPercentCalm {
		debug.FreeOSMemory()
	}
}
