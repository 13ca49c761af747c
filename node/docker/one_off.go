package docker

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// oneOffGrace is how long a one-off command may take to stop after its user has disconnected.
const oneOffGrace = 10 * time.Second

// RunOneOff implements runtime.Sessions. The copy counts as a debug container, so it goes with its Pod or its agent.
func (cm *containerManager) RunOneOff(
	ctx context.Context, id string, command runtime.Command, s runtime.Streams,
) (int, error) {
	copyID, err := cm.createOneOff(ctx, id, command, s)
	if err != nil {
		return 0, err
	}
	code, err := cm.serveOneOff(ctx, copyID, s)
	cleanup := context.WithoutCancel(ctx)
	stopErr := cm.engine.Stop(cleanup, copyID, oneOffGrace)
	if err := errors.Join(stopErr, cm.engine.ForceRemove(cleanup, copyID)); err != nil {
		cm.engine.Log.Warn("cannot remove a one-off container; it goes with its Pod", "container", copyID, "err", err)
	}
	return code, err
}

// createOneOff creates a copy of a container that runs a command.
func (cm *containerManager) createOneOff(
	ctx context.Context, id string, command runtime.Command, s runtime.Streams,
) (string, error) {
	original, err := cm.engine.Inspect(ctx, id)
	if err != nil {
		return "", fmt.Errorf("copy container %s: %w", id, err)
	}
	defer cm.sandboxes.locks.Lock(original.Config.Labels[engine.LabelUID])() // RemovePod must not miss the copy
	config, hostConfig := oneOffConfig(original, command, s)
	// If the call were canceled, the engine might still create the container, and its ID would be lost.
	ctx, cancel := engine.WithTimeout(context.WithoutCancel(ctx), engine.ChangeTimeout, "create one-off container")
	defer cancel()
	created, err := cm.engine.API().ContainerCreate(ctx, config, hostConfig, nil, nil, config.Labels[labelDebug])
	if err != nil {
		return "", fmt.Errorf("create one-off container: %w", engine.CauseOr(ctx, err))
	}
	return created.ID, nil
}

// oneOffConfig returns the image, variables, mounts and limits of a container, with another command.
func oneOffConfig(
	original container.InspectResponse, command runtime.Command, s runtime.Streams,
) (*container.Config, *container.HostConfig) {
	labels := map[string]string{}
	for _, key := range []string{engine.LabelCluster, engine.LabelNamespace, engine.LabelPod, engine.LabelUID} {
		labels[key] = original.Config.Labels[key]
	}
	name := "one-off-" + strings.ToLower(rand.Text()[:8])
	labels[labelDebug] = engine.JoinName(name, labels[engine.LabelPod], labels[engine.LabelNamespace],
		labels[engine.LabelUID], "debug")
	config := &container.Config{
		Image:       original.Image,
		Labels:      labels,
		Entrypoint:  command.Args, // so the engine ignores the image's command too
		Env:         slices.Concat(sessionEnviron(s), original.Config.Env),
		User:        cmp.Or(command.User, original.Config.User),
		WorkingDir:  original.Config.WorkingDir,
		Tty:         s.TTY,
		OpenStdin:   s.Stdin != nil,
		StdinOnce:   s.Stdin != nil,
		Healthcheck: &container.HealthConfig{Test: []string{engine.NoHealthCheck}},
	}
	if command.UsesEntrypoint {
		config.Entrypoint, config.Cmd = original.Config.Entrypoint, command.Args
		if len(command.Args) == 0 {
			config.Cmd = original.Config.Cmd
		}
		if len(config.Entrypoint) == 0 {
			config.Entrypoint = []string{""} // the service may have turned off the image's
		}
	}
	hostConfig := *original.HostConfig
	hostConfig.RestartPolicy = container.RestartPolicy{Name: container.RestartPolicyDisabled}
	hostConfig.LogConfig = container.LogConfig{Type: "none"} // as with exec, only the user sees the output
	return config, &hostConfig
}

// serveOneOff starts a container, and serves its streams until it has exited or ctx ends.
func (cm *containerManager) serveOneOff(ctx context.Context, id string, s runtime.Streams) (int, error) {
	cli := cm.engine.API()
	options := container.AttachOptions{Stream: true, Stdin: s.Stdin != nil, DetachKeys: detachKeys}
	options.Stdout, options.Stderr = true, true
	conn, err := cli.ContainerAttach(ctx, id, options)
	if err != nil {
		return 0, fmt.Errorf("attach to one-off container: %w", err)
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	exited, waitErr := cli.ContainerWait(ctx, id, container.WaitConditionNextExit) // its Pod may remove it at any time
	if err := cm.startBetweenFreezes(ctx, id); err != nil {
		return 0, fmt.Errorf("%w: %w", runtime.ErrNotStarted, err)
	}
	s.Enter()
	resize := func(ctx context.Context, size container.ResizeOptions) error {
		return cli.ContainerResize(ctx, id, size)
	}
	if err := serveStreams(ctx, conn, s, resize); err != nil {
		return 0, fmt.Errorf("attach to one-off container: %w", err)
	}
	select {
	case result := <-exited:
		return int(result.StatusCode), nil
	case err := <-waitErr:
		return 0, fmt.Errorf("wait for one-off container: %w", err)
	}
}
