package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/container"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// labelDebug holds the name of a debug container on the engine. Such a container has no LabelContainer, so it does not
// count as one of the Pod's containers.
const labelDebug = "mainstay.dev/debug"

var errOwnKernel = errors.New("the Pod's runtime gives each container its own kernel, " +
	"so a debug container could not inspect the Pod: use kubectl exec")

// isDebug reports whether c is a debug container. A container that merely inherited the label from an image has a
// different name.
func isDebug(c container.Summary) bool {
	return c.Labels[labelDebug] != "" && slices.Contains(c.Names, "/"+c.Labels[labelDebug])
}

// StartDebug implements runtime.Sessions.
func (cm *containerManager) StartDebug(ctx context.Context, cfg runtime.DebugConfig) (string, error) {
	defer cm.sandboxes.locks.Lock(string(cfg.Pod.UID))() // RemovePod must not miss the container
	config, hostConfig, err := cm.debugConfig(ctx, cfg)
	if err != nil {
		return "", err
	}
	// If the call were canceled, the engine might still create the container, and its ID would be lost.
	ctx, cancel := engine.WithTimeout(context.WithoutCancel(ctx), engine.ChangeTimeout, "create debug container")
	defer cancel()
	created, err := cm.engine.API().ContainerCreate(ctx, config, hostConfig, nil, nil, config.Labels[labelDebug])
	if err != nil {
		return "", fmt.Errorf("create debug container: %w", engine.CauseOr(ctx, err))
	}
	if err := cm.startBetweenFreezes(ctx, created.ID); err != nil {
		return "", errors.Join(fmt.Errorf("start debug container: %w", err), cm.engine.ForceRemove(ctx, created.ID))
	}
	return created.ID, nil
}

// startBetweenFreezes starts a debug container, which may write to a volume that is being backed up.
func (cm *containerManager) startBetweenFreezes(ctx context.Context, id string) error {
	endStart, err := cm.engine.Freezes.BeginStart(ctx, nil)
	if err != nil {
		return err
	}
	defer endStart()
	return cm.engine.StartContainerByID(ctx, id)
}

// debugConfig translates a debug container into Docker's terms.
func (cm *containerManager) debugConfig(
	ctx context.Context, cfg runtime.DebugConfig,
) (*container.Config, *container.HostConfig, error) {
	if h, err := handlerOf(ctx, cm.engine, cfg.Pod); err != nil || h.ownKernel {
		return nil, nil, cmp.Or(err, errOwnKernel)
	}
	inspected, err := cm.sandboxes.runningSandbox(ctx, cfg.Pod.UID)
	if err != nil {
		return nil, nil, err
	}
	s := runtime.Sandbox{UID: cfg.Pod.UID, ID: inspected.ID, IP: engine.ParseAddr(cfg.Pod.Status.PodIP)}
	mounts, err := cm.mounter.prepareMounts(ctx, s, cfg.ContainerConfig)
	if err != nil {
		return nil, nil, err
	}
	config, hostConfig, err := cm.containerConfig(s, cfg.ContainerConfig, mounts)
	if err != nil {
		return nil, nil, err
	}
	if config.User, err = cm.containerUser(ctx, cfg.ContainerConfig); err != nil {
		return nil, nil, err
	}
	config.Labels = map[string]string{
		engine.LabelCluster:   cm.engine.Cluster,
		engine.LabelNamespace: cfg.Pod.Namespace,
		engine.LabelPod:       cfg.Pod.Name,
		engine.LabelUID:       string(cfg.Pod.UID),
		labelDebug: engine.JoinName(cfg.Container.Name, cfg.Pod.Name, cfg.Pod.Namespace,
			string(cfg.Pod.UID), "debug"),
	}
	hostConfig.LogConfig = cm.logs.ContainerLogConfig(ctx, s.ID)
	if cfg.Target != "" && hostConfig.PidMode == "" {
		hostConfig.PidMode = container.PidMode("container:" + cfg.Target)
	}
	return config, hostConfig, cm.useHandler(ctx, s.ID, cfg.Pod, config, hostConfig)
}

// WaitDebug implements runtime.Sessions.
func (cm *containerManager) WaitDebug(ctx context.Context, id string) (int, error) {
	exited, errCh := cm.engine.API().ContainerWait(ctx, id, container.WaitConditionNotRunning)
	select {
	case result := <-exited:
		return int(result.StatusCode), nil
	case err := <-errCh:
		return 0, fmt.Errorf("wait for debug container %s: %w", id, err)
	}
}

// CleanUpSessions implements runtime.Sessions.
func (ex *executor) CleanUpSessions(ctx context.Context) error {
	list, err := ex.engine.List(ctx, labelDebug)
	errs := []error{err}
	for _, c := range list {
		if isDebug(c) {
			errs = append(errs, ex.engine.ForceRemove(ctx, c.ID))
		}
	}
	return errors.Join(errs...)
}
