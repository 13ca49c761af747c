package docker

import (
	"context"
	"fmt"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// StartContainer implements runtime.Runtime. It makes three calls to the engine if all goes well.
func (r *Runtime) StartContainer(ctx context.Context, s runtime.Sandbox, cfg runtime.ContainerConfig) error {
	if err := r.startContainer(ctx, s, cfg); err != nil {
		return fmt.Errorf("start container %s of pod %s: %w", cfg.Container.Name, podName(cfg.Pod), err)
	}
	return nil
}

func (r *Runtime) startContainer(ctx context.Context, s runtime.Sandbox, cfg runtime.ContainerConfig) error {
	user, err := r.user(ctx, cfg)
	if err != nil {
		return err
	}
	mounts, err := r.prepareMounts(ctx, s, cfg)
	if err != nil {
		return err
	}
	config, host, err := r.containerConfig(s, cfg, mounts)
	if err != nil {
		return err
	}
	config.User = user
	host.LogConfig = r.podLogs(ctx, s.ID)
	if err := r.giveGPUs(ctx, s.ID, cfg, config, host); err != nil {
		return err
	}
	if err := r.useHandler(ctx, s.ID, cfg.Pod, config, host); err != nil {
		return err
	}
	name := containerName(cfg.Pod, cfg.Container.Name, cfg.Attempt)
	id, adopted, err := r.create(ctx, name, config, host)
	if err != nil {
		return err
	}
	if adopted != nil && describe(*adopted).State != runtime.Created {
		return nil // an earlier try started it, or found that it cannot start
	}
	defer r.known.start(id)()
	if err := r.startByID(ctx, id); err != nil {
		return startError(cfg, err)
	}
	r.tuneStarted(ctx, id, cfg.Container)
	return nil
}

// containerConfig translates a container's spec into Docker's terms.
func (r *Runtime) containerConfig(
	s runtime.Sandbox, cfg runtime.ContainerConfig, mounts []mount.Mount,
) (*container.Config, *container.HostConfig, error) {
	c := cfg.Container
	labels, err := r.labels(cfg.Pod, c.Name, cfg.Attempt)
	if err != nil {
		return nil, nil, err
	}
	labels[labelSpecHash] = runtime.ContainerHash(c)
	image := cfg.ImageID
	if image == "" {
		image = c.Image
	}
	config := &container.Config{
		Image:       image,
		Labels:      labels,
		Entrypoint:  cfg.Command,
		Cmd:         cfg.Args,
		Env:         cfg.Env,
		WorkingDir:  c.WorkingDir,
		Tty:         c.TTY,
		OpenStdin:   c.Stdin,
		StdinOnce:   c.StdinOnce,
		Healthcheck: &container.HealthConfig{Test: []string{"NONE"}},
	}
	if c.Lifecycle != nil && c.Lifecycle.StopSignal != nil {
		config.StopSignal = string(*c.Lifecycle.StopSignal)
	}
	shared := "container:" + s.ID
	host := &container.HostConfig{
		NetworkMode:   container.NetworkMode(shared),
		IpcMode:       container.IpcMode(shared),
		Mounts:        mounts,
		RestartPolicy: container.RestartPolicy{Name: container.RestartPolicyDisabled},
		Resources:     resources(c.Resources),
		OomScoreAdj:   r.oom.score(cfg.Pod, c),
	}
	switch {
	case cfg.Pod.Spec.HostPID:
		host.PidMode = hostMode
	case cfg.Pod.Spec.ShareProcessNamespace != nil && *cfg.Pod.Spec.ShareProcessNamespace:
		host.PidMode = container.PidMode(shared)
	}
	if cfg.Pod.Spec.HostIPC {
		host.IpcMode = hostMode
	}
	return config, host, secure(host, cfg)
}
