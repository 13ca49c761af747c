package docker

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/docker/docker/api/types/mount"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const volumesDir = "volumes" // in the directory of a Pod

// prepareMounts creates the directories and files that the container mounts, unless they exist, and returns the mounts.
func (r *Runtime) prepareMounts(
	ctx context.Context, s runtime.Sandbox, cfg runtime.ContainerConfig,
) ([]mount.Mount, error) {
	dir, err := r.podDir(string(cfg.Pod.UID))
	if err != nil {
		return nil, err
	}
	v := volumes{pod: cfg.Pod, dir: dir, ready: map[string]string{}, engineMount: r.engineMount}
	if err := r.mountClaims(ctx, cfg, dir, v.ready); err != nil {
		return nil, err
	}
	if err := r.pullVolumes(ctx, cfg, v.ready); err != nil {
		return nil, err
	}
	var mounts []mount.Mount
	for i := range cfg.Container.VolumeMounts {
		prepared, err := v.mount(cfg, i)
		if err != nil {
			return nil, err
		}
		mounts = append(mounts, prepared)
	}
	if cfg.Account {
		mounts = append(mounts, r.accountMount(cfg.Pod.UID))
	}
	for _, file := range []struct {
		target string
		write  func() (string, error)
	}{
		{hostsPath, func() (string, error) { return r.writeHosts(cfg.Pod, s.IP) }},
		{resolvPath, func() (string, error) { return r.writeResolv(cfg.Pod) }},
	} {
		if mounted(mounts, file.target) {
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
	message, err := v.terminationFile(cfg)
	if err != nil { // running without a termination message is better than not running
		r.config.Log.Warn("a container starts without a termination message file: it cannot be made",
			"pod", podName(cfg.Pod), "container", cfg.Container.Name, "err", err)
		return mounts, v.makeMountPoints(mounts)
	}
	mounts = append(mounts, message)
	return mounts, v.makeMountPoints(mounts)
}

func mounted(mounts []mount.Mount, target string) bool {
	for _, m := range mounts {
		if m.Target == target {
			return true
		}
	}
	return false
}

// volumes creates the volumes of one Pod.
type volumes struct {
	pod *corev1.Pod
	dir string // the Pod's directory
	// ready holds the sources prepared so far, by volume name: a claim's path, or a source for engineMount.
	ready map[string]string
	// engineMount returns the mount for a Docker volume or image, or of a directory in it.
	engineMount func(source, sub string) (mount.Mount, error)
}

// mount prepares one of the container's volumeMounts.
func (v volumes) mount(cfg runtime.ContainerConfig, index int) (mount.Mount, error) {
	m := &cfg.Container.VolumeMounts[index]
	source, err := v.source(m.Name)
	if err != nil {
		return mount.Mount{}, &runtime.MountError{Volume: m.Name, Err: err}
	}
	sub := m.SubPath
	if m.SubPathExpr != "" {
		if sub, err = expandSubPath(m.SubPathExpr, cfg.Env); err != nil {
			return mount.Mount{}, subPathError(m, err)
		}
	}
	if !filepath.IsAbs(source) {
		mounted, err := v.engineMount(source, sub)
		if err != nil {
			return mount.Mount{}, subPathError(m, err)
		}
		mounted.Target = inContainerRoot(m.MountPath)
		mounted.ReadOnly = mounted.Type == mount.TypeVolume && (m.ReadOnly || readOnly(v.volume(m.Name)))
		return mounted, nil
	}
	if sub != "" {
		target := filepath.Join(v.dir, subPathsDir, cfg.Container.Name, fmt.Sprint(index))
		if source, err = bindSubPath(source, sub, target); err != nil {
			return mount.Mount{}, subPathError(m, err)
		}
	}
	// As in Kubernetes, ReadOnly does not apply to mounts inside the volume. Since 25.0, engines would make those
	// read-only, too.
	onlyRead := m.ReadOnly || readOnly(v.volume(m.Name))
	options := &mount.BindOptions{ReadOnlyNonRecursive: onlyRead}
	if m.MountPropagation != nil {
		options.Propagation = propagation(*m.MountPropagation)
	}
	return mount.Mount{
		Type:        mount.TypeBind,
		Source:      source,
		Target:      inContainerRoot(m.MountPath),
		ReadOnly:    onlyRead,
		BindOptions: options,
	}, nil
}

var errNoVolume = errors.New("the Pod has no volume of that name")

// source returns the path of a volume on the host.
func (v volumes) source(name string) (string, error) {
	volume := v.volume(name)
	switch {
	case volume == nil:
		return "", errNoVolume
	case volume.EmptyDir != nil:
		return v.emptyDir(name, volume.EmptyDir)
	case volume.HostPath != nil:
		return hostPath(volume.HostPath)
	case holdsFiles(volume):
		return v.files(name)
	case v.ready[name] != "":
		return v.ready[name], nil
	default:
		return "", errors.New("volumes of this kind cannot be mounted by this version of the agent")
	}
}

// volume returns a volume as the Pod declares it, nil if there is none of that name.
func (v volumes) volume(name string) *corev1.Volume {
	for i := range v.pod.Spec.Volumes {
		if v.pod.Spec.Volumes[i].Name == name {
			return &v.pod.Spec.Volumes[i]
		}
	}
	return nil
}

// readOnly reports whether a volume is read-only for all containers.
func readOnly(v *corev1.Volume) bool {
	return holdsFiles(v) || v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ReadOnly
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

// inContainerRoot returns a path in a container as an absolute one. As in Kubernetes, a relative path starts at the
// root.
func inContainerRoot(path string) string { return filepath.Join("/", path) }
