package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/container"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// containerManager starts, stops and resizes the containers in sandboxes.
type containerManager struct {
	engine    *engine
	sandboxes *sandboxManager
	lister    *podLister
	mounter   *mounter
	gpus      *gpuAllocator
	defaults  *containerDefaults
	logs      *logReader
	rescuer   *rescuer
	root      string // see Config.Root
}

// StartContainer implements runtime.Engine. It makes three calls to the engine if all goes well.
func (cm *containerManager) StartContainer(ctx context.Context, s runtime.Sandbox, cfg runtime.ContainerConfig) error {
	err := cm.startContainer(ctx, s, cfg)
	if wait, ok := errors.AsType[*runtime.WaitError](err); ok && wait.Reason == dockeropts.WaitingForTakeover {
		err = cmp.Or(cm.sandboxes.yieldToCompose(ctx, cfg.Pod), err)
	}
	if err != nil {
		return fmt.Errorf("start container %s of pod %s: %w", cfg.Container.Name, podName(cfg.Pod), err)
	}
	return nil
}

func (cm *containerManager) startContainer(ctx context.Context, s runtime.Sandbox, cfg runtime.ContainerConfig) error {
	if err := cm.sandboxes.external.joinNetworks(ctx, cfg.Pod, s); err != nil {
		return err
	}
	user, err := cm.containerUser(ctx, cfg)
	if err != nil {
		return err
	}
	mounts, err := cm.mounter.prepareMounts(ctx, s, cfg)
	if err != nil {
		return err
	}
	config, hostConfig, err := cm.containerConfig(s, cfg, mounts)
	if err != nil {
		return err
	}
	config.User = user
	hostConfig.LogConfig = cm.logs.containerLogConfig(ctx, s.ID)
	applyLogOptions(&cfg.Options, hostConfig.LogConfig)
	if err := cm.applyImageOptions(ctx, cfg, config); err != nil {
		return err
	}
	if err := cm.gpus.assign(ctx, s.ID, cfg, config, hostConfig); err != nil {
		return err
	}
	if err := cm.useHandler(ctx, s.ID, cfg.Pod, config, hostConfig); err != nil {
		return err
	}
	old, err := cm.findRestartable(ctx, cfg, hostConfig)
	if err != nil {
		return err
	}
	if old != nil {
		return cm.restartContainer(ctx, old, cfg)
	}
	id, adopted, err := cm.engine.createFromImage(ctx, cfg, *config, hostConfig)
	if err != nil {
		return err
	}
	if adopted != nil && describeContainer(*adopted).State != runtime.Created {
		return nil // an earlier call already tried to start the container
	}
	defer cm.engine.cache.markStarting(id)()
	return cm.start(ctx, id, cfg)
}

// start starts a container that exists.
func (cm *containerManager) start(ctx context.Context, id string, cfg runtime.ContainerConfig) error {
	if cfg.BeforeStart != nil {
		cfg.BeforeStart()
	}
	endStart, err := cm.engine.freezes.BeginStart(ctx, cfg.Pod)
	if err != nil {
		return err
	}
	defer endStart()
	if err := cm.engine.startContainerByID(ctx, id); err != nil {
		return startError(cfg, err)
	}
	cm.limitHugePages(ctx, id, cfg)
	return nil
}

// containerConfig translates a container's spec into Docker's terms.
func (cm *containerManager) containerConfig(
	s runtime.Sandbox, cfg runtime.ContainerConfig, mounts containerMounts,
) (*container.Config, *container.HostConfig, error) {
	c := cfg.Container
	labels, err := cm.engine.containerLabels(cfg.Pod, c.Name, cfg.Attempt)
	if err != nil {
		return nil, nil, err
	}
	labels[labelSpecHash] = runtime.ContainerHash(c)
	config := &container.Config{
		Image:       imageOf(cfg),
		Labels:      labels,
		Entrypoint:  cfg.Command,
		Cmd:         cfg.Args,
		Env:         cfg.Env,
		WorkingDir:  c.WorkingDir,
		Tty:         c.TTY,
		OpenStdin:   c.Stdin,
		StdinOnce:   c.StdinOnce,
		StopTimeout: ptr.To(graceSeconds(cfg.Pod)),
		Healthcheck: &container.HealthConfig{Test: []string{noHealthCheck}},
	}
	if c.Lifecycle != nil && c.Lifecycle.StopSignal != nil {
		config.StopSignal = string(*c.Lifecycle.StopSignal)
	}
	shared := "container:" + s.ID
	hostConfig := &container.HostConfig{
		NetworkMode:   container.NetworkMode(shared),
		IpcMode:       container.IpcMode(shared),
		Mounts:        mounts.all,
		RestartPolicy: container.RestartPolicy{Name: container.RestartPolicyDisabled},
		Resources:     dockerResources(c.Resources),
		OomScoreAdj:   cm.defaults.oom.Score(cfg.Pod, c),
	}
	cm.defaults.apply(config, hostConfig)
	applyRelabeling(hostConfig, cfg, mounts.shared)
	cm.defaults.applyOptions(cfg, config, hostConfig)
	switch {
	case cfg.Pod.Spec.HostPID:
		hostConfig.PidMode = hostMode
	case cfg.Pod.Spec.ShareProcessNamespace != nil && *cfg.Pod.Spec.ShareProcessNamespace:
		hostConfig.PidMode = container.PidMode(shared)
	}
	if cfg.Pod.Spec.HostIPC {
		hostConfig.IpcMode = hostMode
	}
	return config, hostConfig, applySecurityContext(hostConfig, cfg)
}

// limitHugePages limits a container's huge pages right after its start. On hosts without huge pages it does nothing,
// and the next relist applies the other cgroup limits.
func (cm *containerManager) limitHugePages(ctx context.Context, id string, cfg runtime.ContainerConfig) {
	if len(host.HugePagePools(cm.root)) == 0 {
		return
	}
	if started, err := cm.engine.inspect(ctx, id); err == nil { // otherwise the next relist retries
		cm.lister.applyCgroupLimits(&started, cfg.Pod, cfg.Container)
	}
}

// StopContainer implements runtime.Engine.
func (cm *containerManager) StopContainer(ctx context.Context, id string, grace time.Duration) error {
	if err := cm.engine.freezes.AwaitThaw(ctx, id); err != nil {
		return err
	}
	return cm.engine.stop(ctx, id, grace)
}

// UnpauseContainer implements runtime.Engine.
func (cm *containerManager) UnpauseContainer(ctx context.Context, id string) error {
	return cm.engine.unpause(ctx, id)
}

// RemoveContainer implements runtime.Engine.
func (cm *containerManager) RemoveContainer(ctx context.Context, id string) error {
	return cm.rescuer.rescueAndRemove(ctx, id)
}
