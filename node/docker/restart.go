package docker

import (
	"context"
	"fmt"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// With the option restartInPlace, a container is started again instead of being replaced. Its labels still describe its
// first start, so its name describes the last: ms_…_0_restart_3_2_1700000000000000000. A container refers to its
// sandbox by ID, so the sandbox is started again too. That gives it a new network namespace.

// describeRestart corrects d if the container has been restarted in place.
func describeRestart(d *runtime.Container, c container.InspectResponse) {
	r, _, _ := engine.ParseName(c.Name, c.Config.Labels)
	if r.At.IsZero() {
		return
	}
	d.Restarted = true
	d.Attempt, d.Retries = r.Attempt, r.Retries
	d.Created = r.At
	hasFailed := c.State.Error != "" && d.Started.Before(r.At)
	if d.State != runtime.Exited || !hasFailed && !d.Finished.Before(r.At) {
		return
	}
	d.Started, d.Finished = time.Time{}, time.Time{} // they are those of the run before
	if !hasFailed {
		d.State = runtime.Created
	}
}

// hasOwnNetwork reports whether a running sandbox still has the network namespace that the agent has set up. It does
// not if somebody else has restarted it.
func hasOwnNetwork(sandbox runtime.Container) bool {
	return sandbox.Finished.IsZero() || sandbox.Restarted && sandbox.Created.Equal(sandbox.Started)
}

// findRestartable returns the container that cfg.Restarts names. It returns nil if a new one is needed: the container
// is gone, or its sandbox or its mounts have been replaced.
func (cm *containerManager) findRestartable(
	ctx context.Context, cfg runtime.ContainerConfig, want *container.HostConfig,
) (*container.InspectResponse, error) {
	if cfg.Restarts == "" {
		return nil, nil
	}
	c, err := cm.engine.Inspect(ctx, cfg.Restarts)
	if err != nil {
		return nil, engine.IgnoreNotFound(err)
	}
	isSameMount := func(a, b mount.Mount) bool {
		return a.Source == b.Source && a.Target == b.Target && a.ReadOnly == b.ReadOnly
	}
	hasSameMounts := slices.EqualFunc(c.HostConfig.Mounts, want.Mounts, isSameMount) &&
		slices.Equal(c.HostConfig.Binds, want.Binds)
	isRemoved := c.State.Dead || c.State.Status == container.StateRemoving
	if isRemoved || c.HostConfig.NetworkMode != want.NetworkMode || !hasSameMounts {
		return nil, nil
	}
	return &c, nil
}

// restartContainer starts the next instance in a container that has run before.
func (cm *containerManager) restartContainer(
	ctx context.Context, c *container.InspectResponse, cfg runtime.ContainerConfig,
) error {
	if d := describeContainer(*c); d.Restarted && d.Attempt == cfg.Attempt && d.State != runtime.Created {
		return nil // an earlier call already tried to start it
	}
	defer cm.engine.Cache.MarkStarting(c.ID)()
	defer cm.engine.Cache.Invalidate(c.ID) // a failed start causes no event
	err := cm.engine.RecordRestart(ctx, c, engine.Restart{Attempt: cfg.Attempt, Retries: cfg.Retries, At: time.Now()})
	if err != nil {
		return err
	}
	cm.engine.Cache.ClearSignaled(c.ID)
	return cm.start(ctx, c.ID, cfg)
}

// RestartExited starts the next instance in a container that has exited, with the mounts that it had. It is for
// node.Fallback, which cannot prepare any.
func (cm *containerManager) RestartExited(ctx context.Context, id string, attempt, retries int) error {
	c, err := cm.engine.Inspect(ctx, id)
	if err != nil || c.State.Running {
		return err
	}
	pod := engine.StoredSpecIn(c.Config).Pod
	spec := engine.ContainerOf(pod, c.Config.Labels[engine.LabelContainer])
	if spec == nil {
		return fmt.Errorf("container %s has damaged labels", id)
	}
	cfg := runtime.ContainerConfig{
		Pod:       pod,
		Container: spec,
		Attempt:   attempt,
		Retries:   retries,
	}
	return cm.restartContainer(ctx, &c, cfg)
}

// canRestartSandbox reports whether a Pod keeps its sandbox, which may be nil. Its GPUs may be another Pod's by now.
func canRestartSandbox(p *corev1.Pod, old *container.InspectResponse) bool {
	return old != nil && dockeropts.RestartsInPlace(p) && old.Config.Labels[engine.LabelGPUs] == ""
}

// restartSandbox starts a sandbox again. It returns nil if the engine refuses that.
func (sm *sandboxManager) restartSandbox(ctx context.Context, id string) (*container.InspectResponse, error) {
	if err := sm.engine.Stop(ctx, id, 0); err != nil {
		return nil, err
	}
	if err := sm.engine.StartContainerByID(ctx, id); err != nil {
		if cerrdefs.IsUnavailable(err) || ctx.Err() != nil {
			return nil, err
		}
		sm.engine.Log.Warn("cannot restart a sandbox; its Pod gets new containers", "sandbox", id, "err", err)
		return nil, nil
	}
	started, err := sm.inspectStarted(ctx, id)
	if err != nil {
		return nil, err
	}
	restart := engine.Restart{At: engine.ParseTime(started.State.StartedAt)}
	if err := sm.engine.RecordRestart(ctx, started, restart); err != nil {
		return nil, err
	}
	return sm.inspectStarted(ctx, id)
}

// DisconnectSandbox implements runtime.Engine.
func (sm *sandboxManager) DisconnectSandbox(ctx context.Context, s runtime.Sandbox) error {
	defer sm.locks.Lock(string(s.UID))()
	defer sm.external.LeaveNetworks(ctx)
	// The sandbox stops first: if it were only detached, an agent that dies here would connect the old namespace again.
	if err := sm.engine.Stop(ctx, s.ID, 0); err != nil {
		return err
	}
	return sm.network.current().Detach(ctx, s.ID)
}
