package docker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// keptMounts is like mounts for a container that keeps its image's VOLUMEs in the Pod's volume of this name. As in
// Docker, a VOLUME below another mount is separate from it. That is also where Compose has left its data.
func (d imageDirMounter) keptMounts(
	ctx context.Context, name string, declared []mount.Mount,
) (kept []mount.Mount, _ error) {
	paths, err := d.unmountedPaths(ctx, declared)
	if len(paths) == 0 {
		return nil, err
	}
	v := volume.Declared(d.cfg.Pod, name)
	if v == nil || v.PersistentVolumeClaim == nil {
		return nil, &runtime.MountError{Volume: name, Err: errors.New("the option imageVolumes needs a claim")}
	}
	root, adopted, err := d.volumes.MountImageClaim(ctx, d.cfg, d.pod, v.PersistentVolumeClaim.ClaimName, paths)
	if err != nil {
		return nil, &runtime.MountError{Volume: name, Err: err}
	}
	for n, path := range paths {
		dir := imageDir{volume: v, outer: mount.Mount{Source: root, Target: "/"}, subPath: path[1:]}
		dir.bindAt = d.pod.BindTarget(d.cfg.Container.Name, fmt.Sprint("image-", n))
		m := mount.Mount{Type: mount.TypeBind, Source: adopted[dir.subPath], Target: path}
		if m.Source == "" {
			m, err = d.mount(ctx, dir)
		}
		if err != nil {
			return nil, &runtime.MountError{Volume: name, Err: fmt.Errorf("the image's VOLUME %s: %w", path, err)}
		}
		kept = append(kept, m)
	}
	return kept, nil
}

// unmountedPaths returns the image's VOLUMEs at which the container mounts nothing.
func (d imageDirMounter) unmountedPaths(ctx context.Context, declared []mount.Mount) ([]string, error) {
	paths, err := d.paths(ctx)
	if len(paths) == 0 {
		return nil, err
	}
	options, err := dockeropts.ContainerOptionsOf(d.cfg.Pod.Annotations, d.cfg.Container.Name)
	if err != nil {
		return nil, err
	}
	tmpfs := slices.Collect(maps.Keys(options.Tmpfs))
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		return hasMountAt(declared, path) ||
			slices.ContainsFunc(tmpfs, func(other string) bool { return containerPath(other) == path })
	}), nil
}
