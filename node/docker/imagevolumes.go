package docker

import (
	"context"
	"errors"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/versions"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

const (
	// minImageVolumeAPIVersion is the first version of the engine's API that can mount images.
	minImageVolumeAPIVersion = "1.48"
	imagePrefix              = "image:" // marks a source as an image for mountOf
)

var errNoImageVolumes = errors.New("image volumes need Docker Engine 28 or newer")

// pullImageVolumes ensures that the images which a container mounts as volumes are present. It adds them to sources,
// keyed by volume name.
func (mt *mounter) pullImageVolumes(ctx context.Context, cfg runtime.ContainerConfig, sources map[string]string) error {
	for i := range cfg.Pod.Spec.Volumes {
		v := &cfg.Pod.Spec.Volumes[i]
		if v.Image == nil || !volume.IsMounted(cfg.Container, v.Name) {
			continue
		}
		if versions.LessThan(mt.engine.API().ClientVersion(), minImageVolumeAPIVersion) {
			return &runtime.MountError{Volume: v.Name, Err: errNoImageVolumes}
		}
		var secrets runtime.PullSecrets
		if cfg.Secrets != nil {
			secrets = cfg.Secrets(v.Image.Reference)
		}
		id, err := mt.images.EnsureImage(ctx, v.Image.Reference, v.Image.PullPolicy, secrets)
		if err != nil {
			return &runtime.MountError{Volume: v.Name, Err: err}
		}
		sources[v.Name] = imagePrefix + id
	}
	return nil
}

// separateImageMounts lets a container mount an image more than once. Docker Engine 28 names each mount's layer after
// its source, and fails if two have the same name. So each further mount names the image by a shorter prefix of its ID.
func separateImageMounts(mounts []mount.Mount) {
	const shortestID = len("sha256:") + 12 // as long as the IDs that Docker prints
	earlier := map[string]int{}
	for i, m := range mounts {
		if m.Type != mount.TypeImage {
			continue
		}
		if length := len(m.Source) - earlier[m.Source]; length >= shortestID {
			mounts[i].Source = m.Source[:length]
		}
		earlier[m.Source]++
	}
}
