package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// With the option restartInPlace, a container is started again instead of being replaced. Its labels still describe its
// first start, so its name describes the last: ms_…_0_restart_3_2_1700000000000000000. A container refers to its
// sandbox by ID, so the sandbox is started again too. That gives it a new network namespace.

const restartFormat = "_restart_%d_%d_%d"

// restart is what a container's name says about its last start. The zero value stands for the first start.
type restart struct {
	attempt int
	retries int
	at      time.Time // just before a container's start; for a sandbox, the engine's own time of the start
}

func (r restart) suffix() string {
	if r.at.IsZero() {
		return ""
	}
	return fmt.Sprintf(restartFormat, r.attempt, r.retries, r.at.UnixNano())
}

// parseName returns the restart in a container's name, and the size suffix after it. ok is false if somebody else has
// chosen the name.
func parseName(name string, labels map[string]string) (r restart, size string, ok bool) {
	rest, ok := strings.CutPrefix(name, "/"+nameFromLabels(labels))
	if !ok {
		return restart{}, "", false
	}
	var nanos int64
	if _, err := fmt.Sscanf(rest, restartFormat, &r.attempt, &r.retries, &nanos); err == nil {
		r.at = time.Unix(0, nanos)
	}
	size = strings.TrimPrefix(rest, r.suffix())
	return r, size, size == "" || strings.HasPrefix(size, resizedMark)
}

// describeRestart corrects d if the container has been restarted in place.
func describeRestart(d *runtime.Container, c container.InspectResponse) {
	r, _, _ := parseName(c.Name, c.Config.Labels)
	if r.at.IsZero() {
		return
	}
	d.Restarted = true
	d.Attempt, d.Retries = r.attempt, r.retries
	d.Created = r.at
	hasFailed := c.State.Error != "" && d.Started.Before(r.at)
	if d.State != runtime.Exited || !hasFailed && !d.Finished.Before(r.at) {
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

// recordRestart puts a restart into a container's generated name.
func (e *engine) recordRestart(ctx context.Context, c *container.InspectResponse, r restart) error {
	_, size, _ := parseName(c.Name, c.Config.Labels)
	return e.setGeneratedName(ctx, c.ID, nameFromLabels(c.Config.Labels)+r.suffix()+size)
}

// findRestartable returns the container that cfg.Restarts names. It returns nil if a new one is needed: the container
// is gone, or its sandbox or its mounts have been replaced.
func (cm *containerManager) findRestartable(
	ctx context.Context, cfg runtime.ContainerConfig, want *container.HostConfig,
) (*container.InspectResponse, error) {
	if cfg.Restarts == "" {
		return nil, nil
	}
	c, err := cm.engine.inspect(ctx, cfg.Restarts)
	if err != nil {
		return nil, ignoreNotFound(err)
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
	defer cm.engine.cache.markStarting(c.ID)()
	defer cm.engine.cache.invalidate(c.ID) // a failed start causes no event
	err := cm.engine.recordRestart(ctx, c, restart{attempt: cfg.Attempt, retries: cfg.Retries, at: time.Now()})
	if err != nil {
		return err
	}
	cm.engine.cache.clearSignaled(c.ID)
	return cm.start(ctx, c.ID, cfg)
}

// RestartExited starts the next instance in a container that has exited, with the mounts that it had. It is for
// node.Fallback, which cannot prepare any.
func (cm *containerManager) RestartExited(ctx context.Context, id string, attempt, retries int) error {
	c, err := cm.engine.inspect(ctx, id)
	if err != nil || c.State.Running {
		return err
	}
	pod := storedSpecIn(c.Config).pod
	spec := containerOf(pod, c.Config.Labels[labelContainer])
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
	return old != nil && dockeropts.RestartsInPlace(p) && old.Config.Labels[labelGPUs] == ""
}

// restartSandbox starts a sandbox again. It returns nil if the engine refuses that.
func (sm *sandboxManager) restartSandbox(ctx context.Context, id string) (*container.InspectResponse, error) {
	if err := sm.engine.stop(ctx, id, 0); err != nil {
		return nil, err
	}
	if err := sm.engine.startContainerByID(ctx, id); err != nil {
		if cerrdefs.IsUnavailable(err) || ctx.Err() != nil {
			return nil, err
		}
		sm.engine.log.Warn("cannot restart a sandbox; its Pod gets new containers", "sandbox", id, "err", err)
		return nil, nil
	}
	started, err := sm.inspectStarted(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := sm.engine.recordRestart(ctx, started, restart{at: parseTime(started.State.StartedAt)}); err != nil {
		return nil, err
	}
	return sm.inspectStarted(ctx, id)
}

// DisconnectSandbox implements runtime.Engine.
func (sm *sandboxManager) DisconnectSandbox(ctx context.Context, s runtime.Sandbox) error {
	defer sm.locks.Lock(string(s.UID))()
	defer sm.external.leaveNetworks(ctx)
	// The sandbox stops first: if it were only detached, an agent that dies here would connect the old namespace again.
	if err := sm.engine.stop(ctx, s.ID, 0); err != nil {
		return err
	}
	return sm.network.current().Detach(ctx, s.ID)
}
