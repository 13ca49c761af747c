package gctune

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"
	"time"
)

// object resembles the objects in a store: small and full of pointers.
type object struct {
	next, other *object
	_           [6]uintptr
}

// chain returns a linked list of objects with the given total size.
func chain(bytes int) (last *object) {
	for range bytes / 64 {
		last = &object{next: last, other: last}
	}
	return last
}

// BenchmarkBurst compares Adapt with fixed percentages under a memory limit. With a live heap of 400 MiB, it allocates
// 6 GiB of garbage within seconds, as when thousands of Pods start, and then idles. cpu-s is the CPU time used during
// the burst; rest-MiB is the memory that the process holds afterwards.
func BenchmarkBurst(b *testing.B) {
	adapt := func(ctx context.Context) { Limit(); _ = Adapt(ctx, func() int { return 0 }) }
	fixed := func(percent int) func(context.Context) {
		return func(context.Context) { debug.SetGCPercent(percent); debug.SetMemoryLimit(1350 << 20) }
	}
	for name, steer := range map[string]func(context.Context){
		"adapt":     adapt,
		"fixed-25":  fixed(25),
		"fixed-50":  fixed(50),
		"fixed-100": fixed(100),
		"fixed-200": fixed(200),
	} {
		b.Run(name, func(b *testing.B) {
			defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
			defer debug.SetGCPercent(debug.SetGCPercent(100))
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			go steer(ctx)
			live := chain(400 << 20)
			for b.Loop() {
				before := cpuTime()
				for range 6 << 30 / (1 << 20) {
					chain(1 << 20)
				}
				b.ReportMetric((cpuTime() - before).Seconds(), "cpu-s")
				time.Sleep(busyWindow + idleAfter + 3*pollInterval)
				b.ReportMetric(float64(readHeap().held)/(1<<20), "rest-MiB")
			}
			b.ReportMetric(0, "ns/op")
			runtime.KeepAlive(live)
		})
	}
}

// cpuTime returns the processor time that this process has used.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // cannot fail
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
