package docker

import (
	"context"
	"fmt"
	"strconv"
	"sync"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/system"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
)

// labelPIDs holds the limit on processes that a container was created with; -1 for none.
const labelPIDs = "mainstay.dev/max-pids"

// containerDefaults holds the settings that each new container gets in addition to its spec.
type containerDefaults struct {
	limits host.ProcessLimits
	oom    host.OOMScorer

	mu      sync.Mutex
	checked bool   // useSlice has run; guarded by mu
	parent  string // the parent cgroup of containers; "" for the engine's default; guarded by mu
}

// apply applies the defaults to a new container.
func (d *containerDefaults) apply(config *container.Config, hostConfig *container.HostConfig) {
	config.Labels[labelPIDs] = strconv.FormatInt(d.limits.PIDs, 10)
	hostConfig.PidsLimit = &d.limits.PIDs
	if files := d.limits.OpenFiles; files > 0 {
		hostConfig.Ulimits = []*container.Ulimit{{Name: "nofile", Soft: files, Hard: files}}
	}
	hostConfig.CgroupParent = d.cgroupParent()
}

func (d *containerDefaults) cgroupParent() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.parent
}

// pidsLimitOf returns the limit on processes that a container was created with.
func pidsLimitOf(labels map[string]string) int64 {
	if pids, err := strconv.ParseInt(labels[labelPIDs], 10, 64); err == nil {
		return pids
	}
	return host.MinPIDs
}

// useSlice makes new containers run in PodSlice if systemd manages the engine's cgroups. Otherwise the engine already
// keeps containers in a top-level cgroup.
func (d *containerDefaults) useSlice(ctx context.Context, root string, info *system.Info) error {
	d.mu.Lock()
	managed := info.CgroupDriver == "systemd"
	needed := managed && !d.checked
	d.checked = managed
	if !managed {
		d.parent = ""
	}
	d.mu.Unlock()
	if !needed {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engine.ChangeTimeout) // this is never retried
	defer cancel()
	if err := host.CreateSlice(ctx, root); err != nil {
		return fmt.Errorf("create %s: %w", host.PodSlice, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.parent = host.PodSlice
	return nil
}
