package docker

import (
	"context"
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/container"
	enginevolume "github.com/docker/docker/api/types/volume"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

// isPrunable reports whether a Docker volume is a directory of the engine. Prune commands delete only such volumes.
func isPrunable(v *enginevolume.Volume) bool {
	return v.Driver == localDriver && v.Options["device"] == ""
}

func protectorName(volume string) string { return volume + "_keep" }

// protectAll keeps volumes from being pruned. The engine prunes every plain volume that no container uses, and every
// stopped container. So each such volume gets a running helper, which the engine restarts after a reboot.
func (ev *engineVolumes) protectAll(ctx context.Context) error {
	volumes, err := ev.engine.ListVolumes(ctx, labelVolume)
	if err != nil || len(volumes) == 0 {
		return err
	}
	list, err := ev.engine.List(ctx, engine.LabelHelper)
	if err != nil {
		return err
	}
	running := map[string]bool{}
	for _, c := range list {
		running[c.Labels[engine.LabelHelper]] = c.State == container.StateRunning
	}
	for _, v := range volumes {
		if !isPrunable(v) || running[protectorName(v.Name)] {
			continue
		}
		if protectErr := ev.protect(ctx, v.Name); protectErr != nil {
			err = errors.Join(err, fmt.Errorf("cannot protect volume %s from docker volume prune: %w",
				v.Name, protectErr))
		}
	}
	return err
}

// protect starts the helper that keeps a volume in use.
func (ev *engineVolumes) protect(ctx context.Context, volume string) error {
	id, err := ev.helpers.Start(ctx, protectorName(volume), volume, container.RestartPolicyAlways)
	if err != nil {
		return err
	}
	// If the volume was deleted a moment ago, the engine has created an empty one, which has no labels.
	if v, err := ev.engine.InspectVolume(ctx, volume); err != nil || v == nil || ev.checkOwner(v) == nil {
		return err
	}
	return ev.helpers.Discard(ctx, id)
}
