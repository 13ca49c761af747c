package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/docker/docker/api/types/mount"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/storage"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// imageDirMounter keeps an image's VOLUME directories on the Pod's volumes. The engine mounts an anonymous volume on
// each such directory, and deletes it with the container. Below a volumeMount, the anonymous volume would hide the
// Pod's volume. The engine skips the anonymous volume only if there is a mount at exactly that path, so imageDirMounter
// adds such a mount.
type imageDirMounter struct {
	*mounter
	pod volume.Pod
	cfg runtime.ContainerConfig
}

// mounts returns a mount for each VOLUME of the image that is below a mount in declared. declared has one mount for
// each of the container's volumeMounts, in the same order.
func (d imageDirMounter) mounts(ctx context.Context, declared []mount.Mount) (extra []mount.Mount, _ error) {
	if name := dockeropts.ImageVolume(d.cfg.Pod.Annotations, d.cfg.Container.Name); name != "" {
		return d.keptMounts(ctx, name, declared)
	}
	if len(declared) == 0 {
		return nil, nil
	}
	paths, err := d.paths(ctx)
	if err != nil {
		return nil, err
	}
	for n, path := range paths {
		i, sub := enclosingMount(declared, path)
		if i < 0 || hasMountAt(declared, path) || isOpaque(declared[i]) {
			continue
		}
		declaration := volume.Declared(d.cfg.Pod, d.cfg.Container.VolumeMounts[i].Name)
		target := d.pod.BindTarget(d.cfg.Container.Name, fmt.Sprint("image-", n))
		m, err := d.mount(ctx, imageDir{
			volume:  declaration,
			outer:   declared[i],
			subPath: sub,
			bindAt:  target,
		})
		if err != nil {
			err = fmt.Errorf("the image's VOLUME %s: %w", path, err)
			return nil, &runtime.MountError{Volume: declaration.Name, Err: err}
		}
		extra = append(extra, m)
	}
	return extra, nil
}

// paths returns the image's VOLUMEs, outer ones first.
func (d imageDirMounter) paths(ctx context.Context) ([]string, error) {
	if paths, ok := d.imageDirs.Load(d.cfg.ImageID); ok {
		return paths.([]string), nil
	}
	image, err := imageConfigOf(ctx, d.engine, d.cfg)
	if err == nil && d.cfg.ImageID != "" {
		d.imageDirs.Store(d.cfg.ImageID, image.volumes)
	}
	return image.volumes, err
}

// volumePaths returns the VOLUMEs in the configuration of an image or a container, outer ones first.
func volumePaths(volumes map[string]struct{}) (paths []string) {
	for path := range maps.Keys(volumes) {
		paths = append(paths, containerPath(path))
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// ImageDir is a VOLUME of an image below a mount.
type imageDir struct {
	volume  *corev1.Volume
	outer   mount.Mount
	subPath string // path relative to outer
	bindAt  string // a free path for a bind mount on the host
}

func (dir imageDir) target() string { return filepath.Join(dir.outer.Target, dir.subPath) }

// mount creates the directory in the volume, and returns its mount.
func (d imageDirMounter) mount(ctx context.Context, dir imageDir) (m mount.Mount, err error) {
	if d.pod.IsProjectedRoot(dir.outer.Source) { // the volume's symlinks point to ..data in the outer mount
		if err := volume.CreateProjectedMountPoint(dir.outer.Source, dir.subPath, fs.ModeDir); err != nil {
			return m, err
		}
		return dir.bind(dir.outer.Source, dir.subPath)
	}
	sub := dir.subPath
	if options := dir.outer.VolumeOptions; options != nil {
		sub = filepath.Join(options.Subpath, sub)
	}
	defer d.rescuer.locks.Lock(storageKey(d.cfg.Pod, dir.volume))()
	err = d.engineVolumes.withDataPath(ctx, dir.outer.Source, func(path string, bindable bool) error {
		if err := d.seed(ctx, dir, path, sub); err != nil {
			return err
		}
		if bindable {
			m, err = dir.bind(path, sub)
			return err
		}
		m, err = d.engineVolumes.mountOf(dir.outer.Source, sub)
		m.Target, m.ReadOnly = dir.target(), dir.outer.ReadOnly
		return err
	})
	return m, err
}

func (dir imageDir) bind(root, sub string) (mount.Mount, error) {
	source, err := volume.BindSubPath(root, sub, dir.bindAt)
	return mount.Mount{
		Type:        mount.TypeBind,
		Source:      source,
		Target:      dir.target(),
		ReadOnly:    dir.outer.ReadOnly,
		BindOptions: cmp.Or(dir.outer.BindOptions, &mount.BindOptions{ReadOnlyNonRecursive: dir.outer.ReadOnly}),
	}, err
}

// seed fills a new directory with the image's files at that path, as the engine does for its own volumes. An empty
// directory owned by root counts as new: it is the leftover mount point of an anonymous volume.
func (d imageDirMounter) seed(ctx context.Context, dir imageDir, path, sub string) error {
	if dir.outer.ReadOnly {
		return nil
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	defer root.Close()
	seed := storage.Import{ID: "image-" + filepath.Base(sub), Volume: root, Dir: sub}
	info, err := root.Stat(sub)
	unused := errors.Is(err, fs.ErrNotExist) || err == nil && volume.OwnerOf(info) == 0 && storage.IsEmpty(root, sub)
	if !unused && !seed.Interrupted() {
		return nil
	}
	if err := volume.CreateSubPath(root, filepath.Dir(sub)); err != nil {
		return err
	}
	switch pending, err := d.rescuer.pendingSource(ctx, d.cfg.Pod, dir.volume, dir.target()); {
	case err != nil:
		return err
	case pending != "": // the image's files would take the place of a running container's data
		return storage.Import{From: pending, Volume: root, Dir: sub}.Reserve()
	}
	seed.Done = func() error { return d.grantAccess(root, sub, dir.volume) }
	return d.withImageDir(ctx, d.cfg, dir.target(), func(from string) error {
		seed.From = from
		_, err := seed.Run()
		return err
	})
}

// grantAccess lets the container write to a new directory, as if it had created the directory itself.
func (d imageDirMounter) grantAccess(root *os.Root, sub string, v *corev1.Volume) error {
	if v.Name == dockeropts.ImageVolume(d.cfg.Pod.Annotations, d.cfg.Container.Name) {
		return nil // As in Docker, it has the image's owner and mode.
	}
	info, err := root.Stat(sub)
	if err != nil {
		return err
	}
	if volume.OwnerOf(info) == 0 && info.Mode().Perm() == 0o755 { // the image sets no owner or mode
		if err := volume.InheritMode(root, sub); err != nil {
			return err
		}
	}
	if user := volume.RunAsUser(d.cfg.Pod, d.cfg.Container); user != nil {
		// A network share may deny the chown. If that matters, the container will report its own error.
		if err := root.Chown(sub, int(*user), -1); err != nil && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	security := d.cfg.Pod.Spec.SecurityContext
	if security == nil || security.FSGroup == nil || v.HostPath != nil || v.NFS != nil {
		return nil
	}
	dir, err := root.Open(sub)
	if err != nil {
		return err
	}
	defer dir.Close()
	err = storage.SetGroup(fmt.Sprintf("/proc/self/fd/%d/.", dir.Fd()), int(*security.FSGroup), false)
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}
