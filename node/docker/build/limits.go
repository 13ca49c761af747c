package build

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// watchInterval is the time between two looks at the steps of a build with limits. BuildKit has no options for their
// OOM score and their use of the disk.
const watchInterval = 200 * time.Millisecond

// memoryOf returns how much memory a build may use, and why.
func memoryOf(c *runtime.BuildConfig) (bytes int64, reason string) {
	if c.Limits != nil && c.Limits.Memory <= cmp.Or(c.MemoryLimit, c.Limits.Memory) {
		return c.Limits.Memory, c.Limits.Field + ".memory"
	}
	return c.MemoryLimit, "what the node's Pods leave free"
}

// confine gives a build with limits a cgroup of its own, or returns "" if it cannot. It calls abort if a step writes
// too much. The caller must call release.
func (b *Builder) confine(ctx context.Context, c *runtime.BuildConfig, abort func(error)) (_ string, release func()) {
	memory, _ := memoryOf(c)
	name := fmt.Sprintf("%s-%.8s", b.owner, rand.Text())
	cgroup, remove := b.createCgroup(c, name, host.CgroupLimits{Memory: memory, IsLowPriority: true})
	if cgroup == "" {
		return "", func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for backoff.Sleep(ctx, watchInterval) {
			if err := checkSteps(host.ProcessesBelow(b.root, cgroup), c.Limits); err != nil {
				abort(err)
			}
		}
	})
	return cgroup, func() {
		cancel()
		watcher.Wait()
		remove()
	}
}

// checkSteps makes the processes of each step the first that the kernel kills when the node runs out of memory. It
// returns an error if a step has written too much.
func checkSteps(steps [][]int, limits *runtime.BuildLimits) error {
	for _, pids := range steps {
		var written int64
		for _, pid := range pids {
			_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), []byte("1000"), 0) // it may have exited
			written += bytesWritten(pid)
		}
		if written > limits.Disk {
			const text = "a step has written more than %d MiB, which is %s.volumeSize"
			return &runtime.BuildError{Message: fmt.Sprintf(text, limits.Disk>>20, limits.Field)}
		}
	}
	return nil
}

// bytesWritten returns what a process, and the children that it has waited for, have written to disks.
func bytesWritten(pid int) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid)) // it may have exited
	counters := map[string]int64{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		counters[name], _ = strconv.ParseInt(value, 10, 64)
	}
	return counters["write_bytes"] - counters["cancelled_write_bytes"]
}
