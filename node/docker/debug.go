package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// labelDebug holds the name of a debug container on the engine. Such a container has no labelContainer, so it does not
// count as one of the Pod's containers.
const labelDebug = "mainstay.dev/debug"

var errOwnKernel = errors.New("the Pod's runtime gives each container its own kernel, " +
	"so a debug container would see nothing of the Pod: use kubectl exec")

// isDebug reports whether c is a debug container. One that has only inherited the label from an image has another name.
func isDebug(c container.Summary) bool {
	return c.Labels[labelDebug] != "" && slices.Contains(c.Names, "/"+c.Labels[labelDebug])
}

// StartDebug implements runtime.Sessions.
func (r *Runtime) StartDebug(ctx context.Context, cfg runtime.DebugConfig) (string, error) {
	defer r.pods.lock(string(cfg.Pod.UID))() // RemovePod must not miss the container
	config, host, err := r.debugConfig(ctx, cfg)
	if err != nil {
		return "", err
	}
	// If the call were canceled, the engine might still create the container, and nobody would know its ID.
	ctx, cancel := within(context.WithoutCancel(ctx), changeTimeout, "create debug container")
	defer cancel()
	created, err := r.cli().ContainerCreate(ctx, config, host, nil, nil, config.Labels[labelDebug])
	if err != nil {
		return "", fmt.Errorf("create debug container: %w", because(ctx, err))
	}
	if err := r.startByID(ctx, created.ID); err != nil {
		return "", errors.Join(fmt.Errorf("start debug container: %w", err), r.removeByID(ctx, created.ID))
	}
	return created.ID, nil
}

// debugConfig translates a debug container into Docker's terms.
func (r *Runtime) debugConfig(
	ctx context.Context, cfg runtime.DebugConfig,
) (*container.Config, *container.HostConfig, error) {
	if h, err := r.handlerOf(ctx, cfg.Pod); err != nil || h.ownKernel {
		return nil, nil, cmp.Or(err, errOwnKernel)
	}
	inspected, err := r.runningSandbox(ctx, cfg.Pod.UID)
	if err != nil {
		return nil, nil, err
	}
	s := runtime.Sandbox{UID: cfg.Pod.UID, ID: inspected.ID, IP: addressOf(cfg.Pod.Status.PodIP)}
	mounts, err := r.prepareMounts(ctx, s, cfg.ContainerConfig)
	if err != nil {
		return nil, nil, err
	}
	config, host, err := r.containerConfig(s, cfg.ContainerConfig, mounts)
	if err != nil {
		return nil, nil, err
	}
	if config.User, err = r.user(ctx, cfg.ContainerConfig); err != nil {
		return nil, nil, err
	}
	config.Labels = map[string]string{
		labelCluster:   r.config.Cluster,
		labelNamespace: cfg.Pod.Namespace,
		labelPod:       cfg.Pod.Name,
		labelUID:       string(cfg.Pod.UID),
		labelDebug:     nameOf(cfg.Container.Name, cfg.Pod.Name, cfg.Pod.Namespace, string(cfg.Pod.UID), "debug"),
	}
	host.LogConfig = r.podLogs(ctx, s.ID)
	if cfg.Target != "" && host.PidMode == "" {
		host.PidMode = container.PidMode("container:" + cfg.Target)
	}
	return config, host, r.useHandler(ctx, s.ID, cfg.Pod, config, host)
}

// WaitDebug implements runtime.Sessions.
func (r *Runtime) WaitDebug(ctx context.Context, id string) (int, error) {
	ended, failed := r.cli().ContainerWait(ctx, id, container.WaitConditionNotRunning)
	select {
	case result := <-ended:
		return int(result.StatusCode), nil
	case err := <-failed:
		return 0, fmt.Errorf("wait for debug container %s: %w", id, err)
	}
}

// CleanUpSessions implements runtime.Sessions.
func (r *Runtime) CleanUpSessions(ctx context.Context, ids []string) error {
	list, err := r.list(ctx, labelDebug)
	errs := []error{err}
	for _, c := range list {
		if isDebug(c) {
			errs = append(errs, r.removeByID(ctx, c.ID))
		}
	}
	for _, id := range ids {
		group, err := r.groupOf(ctx, id)
		if err != nil {
			continue // the container has ended
		}
		own := func(p *process) bool { return strings.HasPrefix(p.value(sessionMark), id+".") }
		errs = append(errs, endAll(group, func(all map[int]process) map[int]process { return family(all, 0, own) }))
	}
	return errors.Join(errs...)
}
