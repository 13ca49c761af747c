package docker

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/system"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// With SELinux, a container can use only files that have a container's label. The engine labels its own volumes. It
// labels the source of a bind mount only on request, which this file makes for the files that Mainstay has created.

// sharedLabel is the bind option for the label that all containers may use. Several Pods may mount one claim.
const sharedLabel = "z"

// usesSELinux reports whether the engine confines its containers with SELinux.
func usesSELinux(engine *system.Info) bool {
	return slices.Contains(engine.SecurityOptions, "name=selinux")
}

// ownTargets returns the targets of the bind mounts whose files Mainstay has created. The host's own files keep their
// labels, because other programs depend on them. mounts begins with the container's volumeMounts.
func (mt *mounter) ownTargets(v volume.Pod, podDir string, cfg runtime.ContainerConfig, mounts []mount.Mount) []string {
	ownDirs := []string{podDir, mt.volumes.LocalDir(), mt.volumes.TokenDir(cfg.Pod.UID)}
	var targets []string
	for i, m := range mounts {
		source := m.Source
		if isWithin(volume.SubPathsDir(podDir), source) {
			source = subPathOrigin(v, cfg, mounts, i)
		}
		isOwn := slices.ContainsFunc(ownDirs, func(dir string) bool { return isWithin(dir, source) })
		fitsBindSyntax := !strings.Contains(m.Source+m.Target, ":")
		if m.Type == mount.TypeBind && isOwn && fitsBindSyntax {
			targets = append(targets, m.Target)
		}
	}
	return targets
}

// subPathOrigin returns the root of the volume of which a mount shows a part, or "" if that is unknown.
func subPathOrigin(v volume.Pod, cfg runtime.ContainerConfig, mounts []mount.Mount, index int) string {
	declared := cfg.Container.VolumeMounts
	if index >= len(declared) { // a VOLUME of the image
		if dockeropts.ImageVolume(cfg.Pod.Annotations, cfg.Container.Name) != "" {
			return mounts[index].Source // it is in a claim that Mainstay has added
		}
		index, _ = enclosingMount(mounts[:len(declared)], mounts[index].Target)
	}
	root, _ := v.Source(declared[index].Name) // the mount has been prepared from it
	return root
}

// isWithin reports whether a path is dir, or is below it.
func isWithin(dir, path string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}

// applyRelabeling turns the mounts that the engine must relabel into binds. Only their syntax has that option. shared
// has the targets that get sharedLabel, unless their option relabel chooses another.
func applyRelabeling(hostConfig *container.HostConfig, cfg runtime.ContainerConfig, shared []string) {
	options, _ := dockeropts.ContainerOptionsOf(cfg.Pod.Annotations, cfg.Container.Name) // preparing has checked them
	hostConfig.Mounts = slices.DeleteFunc(slices.Clone(hostConfig.Mounts), func(m mount.Mount) bool {
		mode := options.Mounts[m.Target].Relabel
		if mode == "" && slices.Contains(shared, m.Target) {
			mode = sharedLabel
		}
		if mode == "" || m.Type != mount.TypeBind {
			return false
		}
		if m.ReadOnly {
			mode += ",ro"
		}
		if m.BindOptions != nil && m.BindOptions.Propagation != "" {
			mode += "," + string(m.BindOptions.Propagation)
		}
		hostConfig.Binds = append(hostConfig.Binds, m.Source+":"+m.Target+":"+mode)
		return true
	})
}
