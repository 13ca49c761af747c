package docker

import (
	"context"
	"errors"
	"fmt"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// An engine with live-restore forgets its containers when it restarts with another storage driver or data root. These
// unlisted containers keep running, with their volumes and ports. So engine.list adds them, and engine.stop and
// engine.remove signal their processes. To the agent, they are running containers whose sandbox has died.

const (
	// stateUnlisted is their state in a list. For stateOf it means exited, so sandboxes and routers are replaced.
	stateUnlisted container.ContainerState = "unlisted"
	// exitPollInterval is needed because no event reports the exit of a process that is not our child.
	exitPollInterval = 50 * time.Millisecond
	// exitAfterKill is how long killed processes may take to finish their disk I/O before that is reported.
	exitAfterKill = 10 * time.Second
)

// track records the running containers of a list. Those that cannot be inspected are left for the next list.
func (e *engine) track(ctx context.Context, list []container.Summary) {
	for _, c := range list {
		isAlive := c.State == container.StateRunning || c.State == container.StatePaused
		if !isAlive || e.tracker.get(c.ID) != nil {
			continue
		}
		inspected, err := e.inspect(ctx, c.ID)
		if err != nil {
			continue
		}
		group, err := host.ProcessCgroup(c.ID, inspected.State.Pid)
		if err != nil {
			continue
		}
		if err := e.tracker.add(c.ID, newTrackedContainer(inspected.Config, group)); err != nil {
			e.log.Warn("cannot record a running container", "container", c.ID, "err", err)
		}
	}
}

// findUnlisted returns the unlisted containers with the given labels. It need not check those in listed.
func (e *engine) findUnlisted(
	ctx context.Context, listed []container.Summary, labels ...string,
) (found []container.Summary, _ error) {
	missing := e.tracker.all()
	for i := range listed {
		delete(missing, listed[i].ID)
	}
	for id, c := range missing {
		if !c.hasLabels(labels) {
			continue
		}
		_, err := e.inspect(ctx, id)
		switch {
		case err == nil: // it is newer than the list
		case !cerrdefs.IsNotFound(err):
			return nil, err
		case c.hasProcesses():
			found = append(found, container.Summary{ID: id, Labels: c.Labels, State: stateUnlisted})
		default:
			e.tracker.forget(id)
		}
	}
	return found, nil
}

// describeUnlisted takes the place of an inspection.
func describeUnlisted(id identity) runtime.Container {
	return runtime.Container{State: runtime.Running, Started: id.created}
}

// stopUnlisted stops a container that the engine does not know, if it still runs. The grace period counts from the
// first call.
func (e *engine) stopUnlisted(ctx context.Context, id string, grace time.Duration) error {
	c := e.tracker.get(id)
	if c == nil || !c.hasProcesses() {
		return nil
	}
	c.signalOnce.Do(func() {
		e.log.Warn("stopping a container that the engine no longer lists", "container", id, "pod", c.Labels[labelPod])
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

// leaveUnlistedSandbox stops a Pod's unlisted containers, each within its grace period, and then their sandbox.
func (sm *sandboxManager) leaveUnlistedSandbox(ctx context.Context, uid types.UID) error {
	list, err := sm.engine.findUnlisted(ctx, nil, labelUID+"="+string(uid))
	if err != nil {
		return err
	}
	var sandboxes []string
	var apps errgroup.Group
	for _, c := range list {
		if c.Labels[labelContainer] == sandboxName {
			sandboxes = append(sandboxes, c.ID)
		} else if tracked := sm.engine.tracker.get(c.ID); tracked != nil {
			grace := time.Duration(tracked.StopSeconds) * time.Second
			apps.Go(func() error { return sm.engine.stopUnlisted(ctx, c.ID, grace) })
		}
	}
	if err := apps.Wait(); err != nil {
		return err
	}
	for _, id := range sandboxes {
		if err := errors.Join(sm.network.current().Detach(ctx, id), sm.engine.stopUnlisted(ctx, id, 0)); err != nil {
			return err
		}
	}
	return nil
}
