package kube

import (
	"cmp"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// checkMounts checks the option mounts.
func (c *optionCheck) checkMounts(o *dockeropts.ContainerOptions) {
	require := func(valid bool, detail string) { c.require(valid, "mounts", detail) }
	oneOf := func(name, value string, known ...string) {
		require(value == "" || slices.Contains(known, value), name+" must be one of "+strings.Join(known, ", "))
	}
	for _, at := range slices.Sorted(maps.Keys(o.Mounts)) {
		options, mounts := o.Mounts[at], c.container.VolumeMounts
		i := slices.IndexFunc(mounts, func(m corev1.VolumeMount) bool { return m.MountPath == at })
		require(i >= 0 && at == path.Join("/", at), "each key must be an absolute mountPath of the container")
		if i < 0 || volumeOf(c.spec, mounts[i].Name) == nil {
			continue
		}
		v := volumeOf(c.spec, mounts[i].Name)
		oneOf("relabel", options.Relabel, "z", "Z")
		oneOf("propagation", options.Propagation, dockeropts.Propagations...)
		oneOf("recursive", options.Recursive, dockeropts.RecursiveModes...)
		require(options.Relabel == "" || !strings.Contains(at, ":"), "relabel needs a mountPath without a colon")
		require(v.HostPath != nil || options.Propagation+options.Recursive == "",
			"propagation and recursive are only valid for a hostPath")
		isInClaim := v.PersistentVolumeClaim != nil && mounts[i].SubPath != ""
		require(v.HostPath != nil || isInClaim || !options.MustExist,
			"mustExist is only valid for a hostPath or a claim's subPath")
		isStorage := v.PersistentVolumeClaim != nil || v.HostPath != nil || v.EmptyDir != nil || v.NFS != nil
		require(!options.Fill || isStorage || options.Share != nil, "fill needs a claim, hostPath, emptyDir or share")
		if share := options.Share; share != nil {
			oneOf("share.type", cmp.Or(share.Type, "none"), dockeropts.ShareTypes...)
			require(share.Device != "", "share.device is required")
			require(share.SubPath == "" || filepath.IsLocal(share.SubPath), "share.subPath must stay inside the share")
			require(v.Projected != nil && mounts[i].SubPath != "",
				"share needs a projected volume, with a subPath that names the file with the mount options")
		}
	}
}

// checkFolders checks the option folders.
func (c *optionCheck) checkFolders(o *dockeropts.ContainerOptions) {
	require := func(valid bool, detail string) { c.require(valid, "folders", detail) }
	podOptions, _ := dockeropts.PodOptionsOf(c.annotations)
	for _, at := range slices.Sorted(maps.Keys(o.Folders)) {
		folder, mounts := o.Folders[at], c.container.VolumeMounts
		isFolder := func(m corev1.VolumeMount) bool {
			v := volumeOf(c.spec, m.Name)
			return m.MountPath == at && v != nil && (v.HostPath != nil || v.PersistentVolumeClaim != nil)
		}
		require(at == path.Join("/", at) && slices.ContainsFunc(mounts, isFolder),
			"each key must be the absolute mountPath of a claim or a hostPath")
		_, isFixed := podOptions.Files[folder.Files]
		isMounted := slices.ContainsFunc(mounts, func(m corev1.VolumeMount) bool { return m.Name == folder.Files })
		require(folder.Files == "" || isFixed && isMounted,
			"files must name a volume that the container mounts, and that is in the Pod's option files")
	}
}

// checkDataFiles checks the option dataFiles.
func (c *optionCheck) checkDataFiles(o *dockeropts.ContainerOptions) {
	for _, at := range o.DataFiles {
		isInClaim := func(m corev1.VolumeMount) bool {
			v := volumeOf(c.spec, m.Name)
			return m.MountPath == at && m.SubPath != "" && v != nil && v.PersistentVolumeClaim != nil
		}
		c.require(slices.ContainsFunc(c.container.VolumeMounts, isInClaim), "dataFiles",
			"each item must be the mountPath of a claim's subPath")
	}
}

// checkFiles checks the option files.
func (c *optionCheck) checkFiles(o *dockeropts.PodOptions) {
	require := func(valid bool, detail string) { c.require(valid, "files", detail) }
	isFilePath := func(name string) bool { return filepath.IsLocal(name) && !strings.HasPrefix(name, "..") }
	for _, name := range slices.Sorted(maps.Keys(o.Files)) {
		options, v := o.Files[name], volumeOf(c.spec, name)
		require(v != nil && v.Projected != nil, "must have the name of a projected volume as each key")
		require(options.UID >= 0 && options.GID >= 0, "uid and gid must not be negative")
		paths := slices.AppendSeq(slices.Collect(maps.Keys(options.Links)), maps.Keys(options.Joined))
		require(!slices.ContainsFunc(paths, func(name string) bool { return !isFilePath(name) }),
			"links and joined must have paths inside the volume as keys")
		// For the root of a projected volume, a node follows links to create mount points.
		require(len(options.Links) == 0 || !mountsRoot(c.spec, name), "a volume with links must be mounted by subPath")
	}
}

func mountsRoot(spec *corev1.PodSpec, volume string) bool {
	for container := range podspec.Containers(spec) {
		if slices.ContainsFunc(container.VolumeMounts, func(m corev1.VolumeMount) bool {
			return m.Name == volume && path.Clean(m.SubPath) == "."
		}) {
			return true
		}
	}
	return false
}
