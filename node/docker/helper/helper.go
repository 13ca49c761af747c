// Package helper has the pause image, and runs containers of it that belong to no Pod. Start at Containers.
package helper

import (
	"context"
	"errors"
	goruntime "runtime"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

const (
	Mount = "/volume"
)

// Containers manages the containers with LabelHelper.
type Containers struct {
	engine *engine.Client
	Pause  *SandboxImage
}

// New fails if there is no pause program for this architecture.
func New(e *engine.Client) (*Containers, error) {
	pause, err := NewPauseImage(goruntime.GOARCH)
	return &Containers{engine: e, Pause: &SandboxImage{pauseImage: pause, engine: e}}, err
}

// Create creates a helper, replacing any helper of that name that a crash has left behind.
func (hc *Containers) Create(
	ctx context.Context, name string, config *container.Config, hostConfig *container.HostConfig,
) (string, error) {
	if err := hc.RemoveNamed(ctx, name); err != nil {
		return "", err
	}
	config.Labels[engine.LabelCluster], config.Labels[engine.LabelHelper] = hc.engine.Cluster, name
	hostConfig.NetworkMode = "none"
	hostConfig.CapDrop = []string{"ALL"}
	hostConfig.LogConfig.Type = "none"
	ctx, endCall := engine.BeginCall(ctx, engine.ChangeTimeout, "create container "+name)
	created, err := hc.engine.API().ContainerCreate(ctx, config, hostConfig, nil, nil, name)
	return created.ID, endCall(err)
}

// Start starts a helper that mounts a Docker volume and does nothing else.
func (hc *Containers) Start(
	ctx context.Context, name, volume string, restart container.RestartPolicyMode,
) (string, error) {
	m := mount.Mount{Type: mount.TypeVolume, Source: volume, Target: Mount}
	m.VolumeOptions = &mount.VolumeOptions{NoCopy: true}
	config := &container.Config{Image: hc.Pause.Name, Labels: map[string]string{}}
	hostConfig := &container.HostConfig{
		Mounts:        []mount.Mount{m},
		RestartPolicy: container.RestartPolicy{Name: restart},
	}
	id, err := hc.Create(ctx, name, config, hostConfig)
	if cerrdefs.IsNotFound(err) {
		if err = hc.Pause.Load(ctx); err == nil {
			id, err = hc.Create(ctx, name, config, hostConfig)
		}
	}
	if err != nil {
		return "", err
	}
	if err := hc.engine.StartContainerByID(ctx, id); err != nil {
		return "", errors.Join(err, hc.Discard(ctx, id))
	}
	return id, nil
}

// Discard removes a helper, even after ctx has ended.
func (hc *Containers) Discard(ctx context.Context, id string) error {
	return hc.engine.ForceRemove(context.WithoutCancel(ctx), id)
}

// RemoveNamed removes the helper of that name, if there is one.
func (hc *Containers) RemoveNamed(ctx context.Context, name string) error {
	return hc.RemoveAll(ctx, engine.LabelHelper+"="+name)
}

// RemoveAll removes the helpers that match a label filter.
func (hc *Containers) RemoveAll(ctx context.Context, label string) error {
	list, err := hc.engine.List(ctx, label)
	for _, c := range list {
		err = errors.Join(err, hc.Discard(ctx, c.ID))
	}
	return err
}
