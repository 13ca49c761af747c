package docker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/storage"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// mountWithOptions is like volumeMount, and applies the mount's Docker options.
func (mt *mounter) mountWithOptions(
	ctx context.Context, v volume.Pod, cfg runtime.ContainerConfig, index int,
) (mount.Mount, error) {
	spec := &cfg.Container.VolumeMounts[index]
	all, err := dockeropts.ContainerOptionsOf(cfg.Pod.Annotations, cfg.Container.Name)
	if err != nil {
		return mount.Mount{}, &runtime.ConfigError{Err: err}
	}
	options, declared := all.Mounts[spec.MountPath], volume.Declared(cfg.Pod, spec.Name)
	isHostPath := declared != nil && declared.HostPath != nil
	if declared != nil && options.MustExist {
		if err := mt.checkExists(ctx, v, declared, spec); err != nil {
			return mount.Mount{}, &runtime.MountError{Volume: spec.Name, Err: err}
		}
	}
	m, err := mt.volumeMount(v, cfg, index)
	if err != nil {
		return m, err
	}
	if isHostPath {
		applyBindOptions(&m, options)
	}
	if options.Share != nil {
		m, err = mt.shareMount(m.Source, spec, options.Share)
	}
	if err == nil && options.Fill {
		err = mt.fill(ctx, cfg, declared, &m)
	}
	if err != nil {
		return m, &runtime.MountError{Volume: spec.Name, Err: err}
	}
	return m, nil
}

// checkExists applies the option mustExist. Its error says where the missing file belongs.
func (mt *mounter) checkExists(
	ctx context.Context, v volume.Pod, declared *corev1.Volume, spec *corev1.VolumeMount,
) error {
	if declared.HostPath != nil {
		_, err := os.Stat(declared.HostPath.Path)
		if errors.Is(err, os.ErrNotExist) {
			return waitForFile("%s does not exist on this node: create it there, or correct the path",
				declared.HostPath.Path)
		}
		return err
	}
	source, err := v.Source(spec.Name)
	if err != nil {
		return err
	}
	return mt.engineVolumes.withDataPath(ctx, source, func(dir string, _ bool) error {
		exists, err := volume.PrepareForFile(dir, spec.SubPath)
		if err != nil || exists {
			return err
		}
		return waitForFile("the file that is mounted at %s is missing: commit it, or copy it to %s on this node",
			spec.MountPath, filepath.Join(dir, spec.SubPath))
	})
}

func waitForFile(format string, args ...any) error {
	return &runtime.WaitError{Reason: runtime.WaitingForFile, Message: fmt.Sprintf(format, args...)}
}

func applyBindOptions(m *mount.Mount, options dockeropts.MountOptions) {
	if options.Propagation != "" {
		m.BindOptions.Propagation = mount.Propagation(options.Propagation)
	}
	if options.Recursive != "" {
		m.BindOptions.NonRecursive = options.Recursive == "disabled"
		m.BindOptions.ReadOnlyNonRecursive = m.ReadOnly && options.Recursive == "writable"
		m.BindOptions.ReadOnlyForceRecursive = m.ReadOnly && options.Recursive == "readonly"
	}
}

// shareMount returns the mount of a share whose options are in a file. Its Docker volume is anonymous, so it goes with
// the container, and no name depends on a password. The engine unmounts such a volume before it removes it.
func (mt *mounter) shareMount(file string, spec *corev1.VolumeMount, share *dockeropts.Share) (mount.Mount, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return mount.Mount{}, err
	}
	options := map[string]string{"type": share.Type, "device": share.Device}
	if flags := strings.TrimSpace(string(text)); flags != "" {
		options["o"] = flags
	}
	// With these flags, the kernel ignores the type and takes the device for a path on the node.
	isBind := func(flag string) bool { return flag == "bind" || flag == "rbind" || flag == "remount" }
	hasBind := slices.ContainsFunc(strings.Split(options["o"], ","), isBind)
	if hasBind || !slices.Contains(dockeropts.ShareTypes, share.Type) {
		return mount.Mount{}, errors.New("a share cannot be a directory of the node: use a hostPath")
	}
	m, err := mt.engineVolumes.mountOf("", share.SubPath)
	if err != nil {
		return m, err
	}
	m.Target, m.ReadOnly = containerPath(spec.MountPath), spec.ReadOnly
	m.VolumeOptions.DriverConfig = &mount.Driver{Name: localDriver, Options: options}
	return m, nil
}

// isOpaque reports whether only the engine can reach the files of a mount: those of an image or of a share.
func isOpaque(m mount.Mount) bool { return m.Type == mount.TypeImage || m.Source == "" }

// fill copies the image's files into a volume that is empty. Like the engine, it does so for a new container, but not
// for a restart. The lock makes other containers wait for the whole copy.
func (mt *mounter) fill(ctx context.Context, cfg runtime.ContainerConfig, v *corev1.Volume, m *mount.Mount) error {
	if m.Type != mount.TypeBind {
		if m.VolumeOptions != nil {
			m.VolumeOptions.NoCopy = false
		}
		return nil
	}
	defer mt.rescuer.locks.Lock(storageKey(cfg.Pod, v))()
	root, err := os.OpenRoot(m.Source)
	if err != nil {
		return err
	}
	defer root.Close()
	pv := cfg.Volumes[claimOf(cfg.Pod, v)]
	isNew := cfg.Attempt == 0 && !isCopy(&pv) && storage.IsUnused(root)
	if !isNew && !storage.IsHalfFilled(root) {
		return nil
	}
	err = mt.withImageDir(ctx, cfg, m.Target, func(dir string) error { return storage.Fill(root, dir) })
	if err != nil {
		return fmt.Errorf("copy %s from the image: %w", m.Target, err)
	}
	return nil
}

// isCopy reports whether a volume was restored, cloned or moved. It then stays as it was, even if it is empty.
func isCopy(pv *corev1.PersistentVolume) bool {
	return pv.Annotations[object.HistoryAnnotation] != "" || pv.Annotations[object.RestoredFromAnnotation] != "" ||
		pv.Annotations[object.RestoredByAnnotation] != ""
}

// withImageDir calls do with a copy of a directory of the container's image. The engine fills an anonymous volume when
// it creates a container, so the helper container is never started. If a container is started again after its image
// has gone, there is nothing to copy, and do is not called.
func (mt *mounter) withImageDir(
	ctx context.Context, cfg runtime.ContainerConfig, path string, do func(dir string) error,
) error {
	helpers := mt.engineVolumes.helpers
	config := &container.Config{
		Image:      imageOf(cfg),
		Entrypoint: []string{"/never-started"},                              // the image may have no command
		Labels:     map[string]string{engine.LabelUID: string(cfg.Pod.UID)}, // RemovePod removes what a crash has left
	}
	hostConfig := &container.HostConfig{Mounts: []mount.Mount{{Type: mount.TypeVolume, Target: path}}}
	id, err := helpers.Create(ctx, engine.ContainerName(cfg.Pod, cfg.Container.Name, 0)+"_fill", config, hostConfig)
	if isRestartWithoutImage(cfg, err) {
		return nil
	}
	if err != nil {
		return err
	}
	c, err := mt.engine.Inspect(ctx, id)
	for _, m := range c.Mounts {
		if containerPath(m.Destination) == path {
			err = do(m.Source)
		}
	}
	return errors.Join(err, helpers.Discard(ctx, id))
}
