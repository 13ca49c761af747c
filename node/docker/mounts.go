package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/mount"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/images"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// mounter translates a container's volumes into Docker mounts, and prepares their sources.
type mounter struct {
	engine        *engine.Client
	images        *images.Manager
	volumes       *volume.Manager
	engineVolumes *engineVolumes
	rescuer       *rescuer
	etc           *etcFiles
	imageDirs     sync.Map // the paths of each image's VOLUMEs, by image ID
}

// containerMounts are the mounts of one container.
type containerMounts struct {
	all    []mount.Mount
	shared []string // the targets of those that need SELinux's label for containers
}

// prepareMounts creates the directories and files that the container mounts, unless they exist, and returns the mounts.
func (mt *mounter) prepareMounts(
	ctx context.Context, s runtime.Sandbox, cfg runtime.ContainerConfig,
) (mounts containerMounts, _ error) {
	if err := checkComposeStopped(ctx, mt.engine, cfg.Pod); err != nil {
		return mounts, err
	}
	dir, err := mt.volumes.PodDir(string(cfg.Pod.UID))
	if err != nil {
		return mounts, err
	}
	v := volume.ForPod(cfg.Pod, dir)
	cfg = withOwnMounts(cfg)
	if mounts.all, err = mt.volumeMounts(ctx, v, cfg); err != nil {
		return mounts, err
	}
	if mounts.all, err = mt.addPodFiles(v, s, cfg, mounts.all); err != nil {
		return mounts, err
	}
	if mt.engine.CurrentSettings().HasSELinux {
		mounts.shared = mt.ownTargets(v, dir, cfg, mounts.all)
	}
	return mounts, mt.createMountPoints(ctx, v, cfg.Pod.UID, mounts.all)
}

// addPodFiles appends the mounts that a container gets without declaring them, such as /etc/hosts.
func (mt *mounter) addPodFiles(
	v volume.Pod, s runtime.Sandbox, cfg runtime.ContainerConfig, mounts []mount.Mount,
) ([]mount.Mount, error) {
	if cfg.MountServiceAccount {
		mounts = append(mounts, mt.serviceAccountMount(cfg.Pod.UID))
	}
	for _, file := range []struct {
		target string
		write  func() (string, error)
	}{
		{hostsPath, func() (string, error) { return mt.etc.writeHosts(cfg.Pod, s.IP) }},
		{resolvPath, func() (string, error) { return mt.etc.writeResolvConf(cfg.Pod) }},
	} {
		if hasMountAt(mounts, file.target) {
			continue
		}
		path, err := file.write()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file.target, err)
		}
		if path != "" {
			mounts = append(mounts, mount.Mount{Type: mount.TypeBind, Source: path, Target: file.target})
		}
	}
	if cfg.Options.Plain {
		return mounts, nil
	}
	message, err := terminationMount(v, cfg)
	if err != nil { // running without a termination message is better than not running
		mt.engine.Log.Warn("cannot create the termination message file; starting the container without it",
			"pod", engine.PodName(cfg.Pod), "container", cfg.Container.Name, "err", err)
		return mounts, nil
	}
	return append(mounts, message), nil
}

// volumeMounts returns the mounts of the Pod's volumes in a container.
func (mt *mounter) volumeMounts(
	ctx context.Context, v volume.Pod, cfg runtime.ContainerConfig,
) (all []mount.Mount, _ error) {
	if err := mt.volumes.MountClaims(ctx, cfg, v); err != nil {
		return nil, err
	}
	if err := mt.addShares(ctx, v, cfg); err != nil {
		return nil, err
	}
	if err := mt.pullImageVolumes(ctx, cfg, v.Sources); err != nil {
		return nil, err
	}
	if err := mt.rescuer.beforeStart(ctx, cfg); err != nil {
		return nil, err
	}
	for i := range cfg.Container.VolumeMounts {
		prepared, err := mt.mountWithOptions(ctx, v, cfg, i)
		if err != nil {
			return nil, err
		}
		all = append(all, prepared)
	}
	separateImageMounts(all)
	if err := mt.prepareFolders(ctx, v, cfg, all); err != nil {
		return nil, err
	}
	extra, err := imageDirMounter{mounter: mt, pod: v, cfg: cfg}.mounts(ctx, all)
	return append(all, extra...), err
}

// addShares creates the Docker volumes for the nfs volumes that a container mounts. Pods that mount the same share use
// the same Docker volume.
func (mt *mounter) addShares(ctx context.Context, v volume.Pod, cfg runtime.ContainerConfig) (err error) {
	for _, declared := range cfg.Pod.Spec.Volumes {
		if declared.NFS == nil || !volume.IsMounted(cfg.Container, declared.Name) {
			continue
		}
		share := &corev1.PersistentVolume{}
		share.Name, share.Spec.NFS = "nfs_"+mt.engine.Cluster, declared.NFS
		if v.Sources[declared.Name], err = mt.engineVolumes.Create(ctx, share); err != nil {
			return &runtime.MountError{Volume: declared.Name, Err: err}
		}
	}
	return nil
}

func hasMountAt(mounts []mount.Mount, target string) bool {
	return slices.ContainsFunc(mounts, func(m mount.Mount) bool { return m.Target == target })
}

// volumeMount prepares one of the container's volumeMounts.
func (mt *mounter) volumeMount(v volume.Pod, cfg runtime.ContainerConfig, index int) (mount.Mount, error) {
	m := &cfg.Container.VolumeMounts[index]
	source, err := v.Source(m.Name)
	if err != nil {
		return mount.Mount{}, &runtime.MountError{Volume: m.Name, Err: err}
	}
	sub := m.SubPath
	if m.SubPathExpr != "" {
		if sub, err = volume.ExpandSubPath(m.SubPathExpr, cfg.Env); err != nil {
			return mount.Mount{}, subPathError(m, err)
		}
	}
	readOnly := m.ReadOnly || volume.IsReadOnly(volume.Declared(cfg.Pod, m.Name))
	if !filepath.IsAbs(source) {
		mounted, err := mt.engineVolumes.mountOf(source, sub)
		if err != nil {
			return mount.Mount{}, subPathError(m, err)
		}
		mounted.Target = containerPath(m.MountPath)
		mounted.ReadOnly = mounted.Type == mount.TypeVolume && readOnly
		return mounted, nil
	}
	if slices.Contains(cfg.Options.DataFiles, m.MountPath) {
		if err := volume.CreateDataFile(source, sub); err != nil {
			return mount.Mount{}, subPathError(m, err)
		}
	}
	if sub != "" {
		target := v.BindTarget(cfg.Container.Name, fmt.Sprint(index))
		if source, err = v.MountSubPath(m.Name, source, sub, target); err != nil {
			return mount.Mount{}, subPathError(m, err)
		}
	}
	// As in Kubernetes, ReadOnly does not apply to mounts inside the volume. Since 25.0, engines would make nested
	// mounts read-only, too.
	options := &mount.BindOptions{ReadOnlyNonRecursive: readOnly}
	if m.MountPropagation != nil {
		options.Propagation = propagation(*m.MountPropagation)
	}
	return mount.Mount{
		Type:        mount.TypeBind,
		Source:      source,
		Target:      containerPath(m.MountPath),
		ReadOnly:    readOnly,
		BindOptions: options,
	}, nil
}

func propagation(p corev1.MountPropagationMode) mount.Propagation {
	switch p {
	case corev1.MountPropagationBidirectional:
		return mount.PropagationRShared
	case corev1.MountPropagationHostToContainer:
		return mount.PropagationRSlave
	default:
		return mount.PropagationRPrivate
	}
}

// containerPath returns a path in a container as an absolute one. As in Kubernetes, a relative path starts at the
// root.
func containerPath(path string) string { return filepath.Join("/", path) }

// enclosingMount returns the index of the innermost mount that a path is below, and the path relative to that mount.
// The index is -1 if no mount encloses the path.
func enclosingMount(mounts []mount.Mount, path string) (index int, sub string) {
	index = -1
	for i, m := range mounts {
		rest, below := strings.CutPrefix(path, m.Target+"/")
		if below && (index < 0 || len(rest) < len(sub)) {
			index, sub = i, rest
		}
	}
	return index, sub
}

// createMountPoints creates the mount points of mounts that are nested in read-only mounts. The engine cannot create
// those mount points itself.
func (mt *mounter) createMountPoints(ctx context.Context, v volume.Pod, uid types.UID, mounts []mount.Mount) error {
	all := slices.Clone(mounts)
	for _, file := range []string{"/etc/hostname", resolvPath} { // the engine mounts these itself
		if !hasMountAt(mounts, file) {
			all = append(all, mount.Mount{Target: file})
		}
	}
	for _, inner := range all {
		i, relPath := enclosingMount(mounts, inner.Target)
		if i < 0 || !mounts[i].ReadOnly || isOpaque(mounts[i]) {
			continue
		}
		outer := mounts[i]
		if outer.VolumeOptions != nil {
			relPath = filepath.Join(outer.VolumeOptions.Subpath, relPath)
		}
		create := volume.CreateMountPoint
		if v.IsProjectedRoot(outer.Source) || outer.Source == mt.volumes.TokenDir(uid) {
			create = volume.CreateProjectedMountPoint
		}
		err := mt.engineVolumes.withDataPath(ctx, outer.Source, func(path string, _ bool) error {
			return create(path, relPath, mountPointType(inner))
		})
		if err != nil {
			return fmt.Errorf("mount %s inside the read-only %s: %w", inner.Target, outer.Target, err)
		}
	}
	return nil
}

// mountPointType returns what a mount needs as its mount point: fs.ModeDir, or 0 for a file.
func mountPointType(m mount.Mount) fs.FileMode {
	if m.Type == mount.TypeVolume || m.Type == mount.TypeImage {
		return fs.ModeDir
	}
	if info, err := os.Stat(m.Source); err == nil && info.IsDir() {
		return fs.ModeDir
	}
	return 0
}

// serviceAccountMount returns the mount of the volume that WriteFiles has created.
func (mt *mounter) serviceAccountMount(uid types.UID) mount.Mount {
	return mount.Mount{
		Type:        mount.TypeBind,
		Source:      mt.volumes.TokenDir(uid),
		Target:      runtime.ServiceAccountPath,
		ReadOnly:    true,
		BindOptions: &mount.BindOptions{ReadOnlyNonRecursive: true},
	}
}

// subPathError returns err with the subPath as written in the spec. The expanded path may contain a Secret's value, so
// that path is removed from err.
func subPathError(m *corev1.VolumeMount, err error) error {
	if m.SubPathExpr == "" {
		return &runtime.ConfigError{Err: fmt.Errorf("volume %s: subPath %q: %w", m.Name, m.SubPath, err)}
	}
	if pathErr := new(fs.PathError); errors.As(err, &pathErr) {
		err = pathErr.Err
	}
	return &runtime.ConfigError{Err: fmt.Errorf("volume %s: subPathExpr %q: %w", m.Name, m.SubPathExpr, err)}
}
