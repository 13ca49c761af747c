package engine

import (
	"context"
	"fmt"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// An engine with live-restore forgets its containers when it restarts with another storage driver or data root. These
// unlisted containers keep running, with their volumes and ports. So engine.list adds them, and engine.stop and
// engine.remove signal their processes. To the agent, they are running containers whose sandbox has died.

const (
	// StateUnlisted is their state in a list. For StateOf it means exited, so sandboxes and routers are replaced.
	StateUnlisted container.ContainerState = "unlisted"
	// exitPollInterval is needed because no event reports the exit of a process that is not our child.
	exitPollInterval = 50 * time.Millisecond
	// exitAfterKill is how long killed processes may take to finish their disk I/O before that is reported.
	exitAfterKill = 10 * time.Second
)

// Track records the running containers of a list. Those that cannot be inspected are left for the next list.
func (e *Client) Track(ctx context.Context, list []container.Summary) {
	for _, c := range list {
		isAlive := c.State == container.StateRunning || c.State == container.StatePaused
		if !isAlive || e.Tracker.Get(c.ID) != nil {
			continue
		}
		inspected, err := e.Inspect(ctx, c.ID)
		if err != nil {
			continue
		}
		group, err := host.ProcessCgroup(c.ID, inspected.State.Pid)
		if err != nil {
			continue
		}
		if err := e.Tracker.add(c.ID, newTrackedContainer(inspected.Config, group)); err != nil {
			e.Log.Warn("cannot record a running container", "container", c.ID, "err", err)
		}
	}
}

// FindUnlisted returns the unlisted containers with the given labels. It need not check those in listed.
func (e *Client) FindUnlisted(
	ctx context.Context, listed []container.Summary, labels ...string,
) (found []container.Summary, _ error) {
	missing := e.Tracker.all()
	for i := range listed {
		delete(missing, listed[i].ID)
	}
	for id, c := range missing {
		if !c.hasLabels(labels) {
			continue
		}
		_, err := e.Inspect(ctx, id)
		switch {
		case err == nil: // it is newer than the list
		case !cerrdefs.IsNotFound(err):
			return nil, err
		case c.hasProcesses():
			found = append(found, container.Summary{ID: id, Labels: c.Labels, State: StateUnlisted})
		default:
			e.Tracker.forget(id)
		}
	}
	return found, nil
}

// DescribeUnlisted takes the place of an inspection.
func DescribeUnlisted(id Identity) runtime.Container {
	return runtime.Container{State: runtime.Running, Started: id.Created}
}

// StopUnlisted stops a container that the engine does not know, if it still runs. The grace period counts from the
// first call.
func (e *Client) StopUnlisted(ctx context.Context, id string, grace time.Duration) error {
	c := e.Tracker.Get(id)
	if c == nil || !c.hasProcesses() {
		return nil
	}
	c.signalOnce.Do(func() {
		e.Log.Warn("stopping a container that the engine no longer lists", "container", id, "pod", c.Labels[LabelPod])
		c.signaledAt = time.Now()
		host.SignalMain(c.Cgroup, c.StopSignal)
	})
	for c.hasProcesses() {
		overdue := time.Since(c.signaledAt) - grace
		if overdue >= 0 {
			host.KillCgroup(c.Cgroup)
		}
		if overdue > exitAfterKill {
			return fmt.Errorf("the engine no longer lists container %.12s, and it does not exit: "+
				"end the processes of %s, or reboot the node", id, c.Cgroup)
		}
		if !backoff.Sleep(ctx, exitPollInterval) {
			return fmt.Errorf("wait for container %.12s, which the engine no longer lists: %w", id, context.Cause(ctx))
		}
	}
	return nil
}
