package docker

import (
	"context"
	"errors"

	"github.com/docker/docker/api/types/versions"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// imageVersion is the first version of the engine's API that can mount images.
	imageVersion = "1.48"
	imagePrefix  = "image:" // marks a source as an image for engineMount
)

var errNoImageVolumes = errors.New("image volumes need Docker Engine 28 or newer")

// pullVolumes ensures that the images which a container mounts as volumes are present. It adds them to sources, keyed
// by volume name.
func (r *Runtime) pullVolumes(ctx context.Context, cfg runtime.ContainerConfig, sources map[string]string) error {
	for i := range cfg.Pod.Spec.Volumes {
		v := &cfg.Pod.Spec.Volumes[i]
		if v.Image == nil || !mounts(cfg.Container, v.Name) {
			continue
		}
		if versions.LessThan(r.cli().ClientVersion(), imageVersion) {
			return &runtime.MountError{Volume: v.Name, Err: errNoImageVolumes}
		}
		var secrets runtime.PullSecrets
		if cfg.Secrets != nil {
			secrets = cfg.Secrets(v.Image.Reference)
		}
		id, err := r.EnsureImage(ctx, v.Image.Reference, v.Image.PullPolicy, secrets)
		if err != nil {
			return &runtime.MountError{Volume: v.Name, Err: err}
		}
		sources[v.Name] = imagePrefix + id
	}
	return nil
}
