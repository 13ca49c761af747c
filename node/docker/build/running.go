package build

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/docker/docker/api/types/versions"

	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// runningBuilds is what builds share while they run side by side: one memory limit, and one period in the cache.
type runningBuilds struct {
	mu           sync.Mutex // guards the rest
	count        int
	hasHadTwo    bool
	cgroup       string // "" if there is none
	removeCgroup func()
}

// join adds a build, and returns the cgroup for its steps, or "". The caller must call leave.
func (b *Builder) join(c *runtime.BuildConfig) (cgroup string) {
	r := &b.running
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count++
	r.hasHadTwo = r.count > 1
	if r.count == 1 {
		b.state.beginBuild(time.Now())
	}
	if c.Limits != nil {
		return "" // it gets a cgroup of its own
	}
	if r.cgroup == "" {
		r.cgroup, r.removeCgroup = b.createCgroup(c, b.owner, host.CgroupLimits{Memory: c.MemoryLimit})
	}
	return r.cgroup
}

func (b *Builder) leave() {
	r := &b.running
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count--
	if r.count > 0 {
		return
	}
	b.state.endBuild(time.Now())
	if r.cgroup != "" {
		r.removeCgroup()
		r.cgroup = ""
	}
}

// hasSharedMemory reports whether another build has run beside the caller's.
func (b *Builder) hasSharedMemory() bool {
	b.running.mu.Lock()
	defer b.running.mu.Unlock()
	return b.running.hasHadTwo
}

// createCgroup creates the cgroup for a build's steps. If it cannot, it returns "", and the output says why.
func (b *Builder) createCgroup(
	c *runtime.BuildConfig, name string, limits host.CgroupLimits,
) (cgroup string, remove func()) {
	if limits.Memory == 0 {
		return "", nil
	}
	err := errors.New("that needs Docker Engine 23 or newer")
	if !versions.LessThan(b.engine.API().ClientVersion(), minBuildCgroupAPIVersion) {
		cgroup, remove, err = host.CreateCgroup(b.root, name, limits)
	}
	if err != nil {
		const note = "warning: the build's memory is not limited (%v), so it is cancelled if the node runs short\n"
		c.Progress(runtime.BuildProgress{Output: fmt.Appendf(nil, note, err)})
		return "", nil
	}
	return cgroup, remove
}
