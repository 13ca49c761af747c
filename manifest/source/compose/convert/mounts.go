package convert

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// filesChecksum is the annotation that changes a Pod template when a mounted file changes. It omits secret files.
const filesChecksum = "checksum/files"

// mounter is the state of addMounts.
type mounter struct {
	*converter
	git   *fileReader
	store *fileStore

	named       map[string]*mount     // by key in volumes; nil if it is refused
	directories map[string]*directory // by the name of the claim
	mounts      map[*service][]mount  // without secrets and configs
	written     []string              // see listWrittenPaths

	dockerVolumes map[string]dockeropts.DockerVolume // by claim
}

// mount is something that a container has at a path.
type mount struct {
	key      project.Key
	target   string
	readOnly bool
	volume   corev1.Volume
	subPath  string
	options  dockeropts.MountOptions
	files    *fileSet // what the volume projects, or nil
	isData   bool     // it is a host path with data
	isShared bool     // it is a volume with x-mainstay.shared
	// ownVolume is the key in volumes of a claim that this project could declare shared, or "".
	ownVolume string
	// relative is the path in the repository that the service asks for, or "".
	relative string
	folder   *dockeropts.Folder // set for a relative path with data
	gitFiles *mount             // the files of Git beside that data, or nil

	isDataFile bool // it is a relative path for a file that Git does not have
}

// addMounts converts volumes, secrets and configs, and the builds, which share the secrets.
func (c *converter) addMounts(ctx context.Context) error {
	m := &mounter{
		converter:   c,
		git:         &fileReader{report: c.report},
		store:       &fileStore{c.output, map[string]*fileSet{}},
		named:       map[string]*mount{},
		directories: map[string]*directory{},
		mounts:      map[*service][]mount{},
	}
	m.addNamedVolumes()
	m.listWrittenPaths(ctx)
	for _, s := range c.all {
		m.mountsOf(ctx, s)
	}
	for _, s := range c.all {
		mounts := slices.Concat(m.mounts[s], m.fileObjectMounts(ctx, s))
		for _, mounted := range withFolderFiles(m.withNestedData(mounts)) {
			m.attach(s, mounted)
		}
	}
	for _, s := range c.all {
		m.addBuild(ctx, s)
	}
	m.addDirectoryClaims()
	m.recordDockerVolumes()
	return m.git.err
}

// mountsOf returns the volumes of a service, with those of volumes_from.
func (m *mounter) mountsOf(ctx context.Context, s *service) []mount {
	if mounts, known := m.mounts[s]; known {
		return mounts
	}
	m.mounts[s] = nil // ends a cycle
	var mounts []mount
	for i, v := range s.Volumes {
		if mounted, ok := m.convertVolume(ctx, s, s.key.Child("volumes", i), v); ok {
			mounts = append(mounts, mounted)
		}
	}
	for i, from := range slices.Backward(s.VolumesFrom) { // the last one wins
		for _, inherited := range m.inheritedMounts(ctx, s.key.Child("volumes_from", i), from) {
			if _, isTmpfs := s.options.Tmpfs[inherited.target]; !isTmpfs && !hasTarget(mounts, inherited.target) {
				mounts = append(mounts, inherited)
			}
		}
	}
	m.mounts[s] = mounts
	return mounts
}

func hasTarget(mounts []mount, target string) bool {
	return slices.ContainsFunc(mounts, func(m mount) bool { return m.target == target })
}

// inheritedMounts returns the mounts for an entry of volumes_from.
func (m *mounter) inheritedMounts(ctx context.Context, key project.Key, entry string) []mount {
	name, isReadOnly := strings.CutSuffix(strings.TrimSuffix(entry, ":rw"), ":ro")
	from := m.all.named(name)
	if from == nil {
		from = m.all.sharedWith(name)
	}
	if from == nil {
		m.refuse(object.CodeUnsupportedValue, key, "names no service of this project: list the volumes under volumes")
		return nil
	}
	m.note(object.CodeNoEffect, key,
		"does not share the VOLUMEs of an image, secrets or configs: list those in the service itself")
	mounts := slices.Clone(m.mountsOf(ctx, from))
	for i := range mounts {
		mounts[i].key, mounts[i].options.Fill = key, false
		mounts[i].readOnly = mounts[i].readOnly || isReadOnly
	}
	return mounts
}

// convertVolume converts an entry of a service's volumes. ok is false if it is refused, or needs no volume.
func (m *mounter) convertVolume(
	ctx context.Context, s *service, key project.Key, v types.ServiceVolumeConfig,
) (mounted mount, ok bool) {
	switch v.Type {
	case types.VolumeTypeVolume:
		mounted, ok = m.volumeMount(s, key, v)
	case types.VolumeTypeBind:
		mounted, ok = m.bindMount(ctx, s, key, v)
	case types.VolumeTypeImage:
		mounted, ok = imageMount(v), true
	case types.VolumeTypeTmpfs:
		addTmpfs(s, v)
	default:
		m.refuse(object.CodeUnsupportedValue, key.Child("type"), "is not supported: use volume, bind, tmpfs or image")
	}
	mounted.key, mounted.target = key, path.Join("/", v.Target)
	mounted.readOnly = mounted.readOnly || v.ReadOnly
	return mounted, ok
}

func imageMount(v types.ServiceVolumeConfig) mount {
	mounted := mount{readOnly: true}
	mounted.volume.Name = volumeName("image--", v.Source)
	mounted.volume.Image = &corev1.ImageVolumeSource{Reference: v.Source, PullPolicy: corev1.PullIfNotPresent}
	if v.Image != nil {
		mounted.subPath = strings.TrimPrefix(v.Image.SubPath, "/")
	}
	return mounted
}

func addTmpfs(s *service, v types.ServiceVolumeConfig) {
	var options []string
	if v.ReadOnly {
		options = append(options, "ro")
	}
	if v.Tmpfs != nil && v.Tmpfs.Size > 0 {
		options = append(options, fmt.Sprintf("size=%d", v.Tmpfs.Size))
	}
	if v.Tmpfs != nil && v.Tmpfs.Mode > 0 {
		options = append(options, fmt.Sprintf("mode=%o", v.Tmpfs.Mode))
	}
	s.options.Tmpfs = withEntry(s.options.Tmpfs, path.Join("/", v.Target), strings.Join(options, ","))
}

// withNestedData adds to a service's folders of Git the directories in them that other services write to. Under
// Compose, those are part of the same folder.
func (m *mounter) withNestedData(mounts []mount) []mount {
	for _, outer := range mounts {
		if outer.files == nil && outer.gitFiles == nil || outer.relative == "" {
			continue
		}
		for _, s := range m.all {
			for _, inner := range m.mounts[s] {
				rest, isNested := cutDir(inner.relative, outer.relative)
				inner.key, inner.target, inner.readOnly = outer.key, path.Join(outer.target, rest), outer.readOnly
				isSeparate := inner.files == nil && !outer.includes(inner)
				if isNested && inner.relative != "" && isSeparate && !hasTarget(mounts, inner.target) {
					mounts = append(mounts, inner)
				}
			}
		}
	}
	return mounts
}

// includes reports whether a mount of data shows the files of a relative path below it by itself.
func (outer mount) includes(inner mount) bool {
	return outer.volume.Name == inner.volume.Name || outer.volume.HostPath != nil
}

// cutDir returns a path relative to a directory that it is below. Both are relative to the repository's root.
func cutDir(name, dir string) (rest string, isBelow bool) {
	if dir == "." {
		return name, true
	}
	return strings.CutPrefix(name, dir+"/")
}

// attach adds a mount to a service's container, and its volume to the Pod.
func (m *mounter) attach(s *service, mounted mount) {
	spec := &s.pod.template.Spec
	if !slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool { return v.Name == mounted.volume.Name }) {
		s.pod.origins[fmt.Sprintf("spec.volumes[%d]", len(spec.Volumes))] = mounted.key
		spec.Volumes = append(spec.Volumes, mounted.volume)
	}
	if files := mounted.files; files != nil {
		s.pod.options.Files = withEntry(s.pod.options.Files, mounted.volume.Name, files.options)
		annotations := s.pod.template.Annotations
		annotations[filesChecksum] = checksum([]byte(annotations[filesChecksum] + files.checksum))
	}
	if mounted.options != (dockeropts.MountOptions{}) {
		s.options.Mounts = withEntry(s.options.Mounts, mounted.target, mounted.options)
	}
	if mounted.folder != nil && (!mounted.readOnly || mounted.gitFiles != nil) {
		s.options.Folders = withEntry(s.options.Folders, mounted.target, *mounted.folder)
	}
	if mounted.isDataFile {
		s.options.DataFiles = append(s.options.DataFiles, mounted.target)
	}
	if mounted.isData && s.hostPath == nil {
		s.hostPath = mounted.key
	}
	s.pod.recordWrites(mounted)
	m.useMount(mounted)
	m.noteSharedDatabase(mounted)
	s.origins[fmt.Sprintf("volumeMounts[%d]", len(s.container.VolumeMounts))] = mounted.key
	s.container.VolumeMounts = append(s.container.VolumeMounts, corev1.VolumeMount{
		Name:      mounted.volume.Name,
		MountPath: mounted.target,
		SubPath:   mounted.subPath,
		ReadOnly:  mounted.readOnly || mounted.files != nil && mounted.options.Share == nil,
	})
}

// volumeName returns a name for a Pod's volume that differs for each id.
func volumeName(prefix, id string) string { return prefix + composeview.UniqueName(id) }

func withEntry[V any](entries map[string]V, key string, value V) map[string]V {
	if entries == nil {
		entries = map[string]V{}
	}
	entries[key] = value
	return entries
}

func sortedKeys[V any](entries map[string]V) []string { return slices.Sorted(maps.Keys(entries)) }
