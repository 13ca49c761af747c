package plan

import (
	"iter"
	"maps"
	pathpkg "path"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// mountSort is what a Compose service gets at a path. For a relative path, it depends on whether Git has files there,
// and whether a service writes there.
type mountSort int

const (
	noMount      mountSort = iota
	scratchMount           // a tmpfs or an emptyDir
	otherMount             // it keeps no data either, like a ConfigMap
	namedMount             // a named volume, or an absolute path
	unnamedMount           // an anonymous volume, or a VOLUME of the image
	gitMount
	dataMount
	folderMount // data, with the files of Git in it
)

func (s mountSort) isRelativeData() bool { return s == dataMount || s == folderMount }

func (s mountSort) isData() bool { return s == namedMount || s == unnamedMount || s.isRelativeData() }

// isEphemeral reports whether what a container writes there is deleted with the container or its Pod.
func (s mountSort) isEphemeral() bool { return s == noMount || s == scratchMount || s == otherMount }

// location is where files are stored.
type location struct {
	claim string // "" for the node's own files, for shares, and for the claims of a StatefulSet
	path  string // absolute, within the claim if there is one
}

// mount is what a service has at a path.
type mount struct {
	location
	sort       mountSort
	isReadOnly bool
}

// mountTable has mounts by their absolute paths.
type mountTable map[string]mount

// at returns the innermost mount that covers a path, with the location of that path.
func (t mountTable) at(name string) mount {
	for dir := name; ; dir = pathpkg.Dir(dir) {
		if m, ok := t[dir]; ok {
			m.path = pathpkg.Join(m.path, strings.TrimPrefix(name, dir))
			return m
		}
		if dir == pathpkg.Dir(dir) {
			return mount{}
		}
	}
}

// serviceMounts are the mounts of a Compose service, or of another container.
type serviceMounts struct {
	declared   mountTable
	imageClaim string // keeps the image's VOLUMEs; "" for replicas and one-off services
}

// withImage returns the mounts if the image has these VOLUMEs.
func (s serviceMounts) withImage(volumePaths []string) mountTable {
	table := maps.Clone(s.declared)
	for _, at := range volumePaths {
		if _, isCovered := table[at]; !isCovered && s.imageClaim != "" {
			table[at] = mount{location: location{s.imageClaim, at}, sort: unnamedMount}
		}
	}
	return table
}

// dataLocations returns where the service keeps data, by path. The image's VOLUMEs have the path "".
func (s serviceMounts) dataLocations() map[string]location {
	locations := map[string]location{"": {claim: s.imageClaim}}
	for at, m := range s.declared {
		if m.sort.isData() {
			locations[at] = m.location
		}
	}
	return locations
}

// isOfProject reports whether an object is part of a Compose project. It is false for nil.
func isOfProject(o object.Object) bool {
	return o != nil && o.GetLabels()[object.ComposeProjectLabel] != ""
}

// containersOf yields the containers of a workload, by name. In a Compose project, each is a service. It yields nothing
// for nil and other objects.
func containersOf(workload object.Object) iter.Seq2[string, serviceMounts] {
	return func(yield func(string, serviceMounts) bool) {
		if workload == nil {
			return
		}
		spec, _ := object.PodSpec(workload)
		if spec == nil {
			return
		}
		annotations := object.KindOf(workload).PodAnnotations(workload)
		imageClaims := maps.Collect(dockeropts.ImageClaims(annotations, spec))
		byVolume := wholeVolumes(workload, spec)
		for c := range podspec.Containers(spec) { // a service that shares its network is a sidecar
			options, _ := dockeropts.ContainerOptionsOf(annotations, c.Name) // validated
			mounts := serviceMounts{declared: declaredMounts(byVolume, c, options), imageClaim: imageClaims[c.Name]}
			if !yield(c.Name, mounts) {
				return
			}
		}
	}
}

// wholeVolumes returns the mount of each whole volume of a workload, by name.
func wholeVolumes(workload object.Object, spec *corev1.PodSpec) map[string]mount {
	byVolume := map[string]mount{}
	for i := range spec.Volumes {
		byVolume[spec.Volumes[i].Name] = mountOf(&spec.Volumes[i])
	}
	if set, ok := workload.(*appsv1.StatefulSet); ok {
		for i := range set.Spec.VolumeClaimTemplates {
			byVolume[set.Spec.VolumeClaimTemplates[i].Name] = mount{sort: namedMount}
		}
	}
	return byVolume
}

func declaredMounts(byVolume map[string]mount, c *corev1.Container, options dockeropts.ContainerOptions) mountTable {
	table := mountTable{}
	for at := range options.Tmpfs {
		table[pathpkg.Join("/", at)] = mount{sort: scratchMount}
	}
	for _, declared := range options.OwnMounts(c) {
		m := byVolume[declared.Name]
		m.path = pathpkg.Join("/", m.path, declared.SubPath)
		switch share := options.Mounts[declared.MountPath].Share; {
		case share != nil && share.Type == "tmpfs":
			m.sort = scratchMount
		case share != nil:
			m = mount{location: location{path: pathpkg.Join("/", share.Device, share.SubPath)}, sort: namedMount}
		case options.Folders[declared.MountPath].Files != "":
			m.sort = folderMount
		}
		m.isReadOnly = m.isReadOnly || declared.ReadOnly
		table[pathpkg.Join("/", declared.MountPath)] = m
	}
	return table
}

// mountOf returns the mount of a whole volume.
func mountOf(v *corev1.Volume) (m mount) {
	if v.PersistentVolumeClaim != nil {
		m.claim, m.isReadOnly = v.PersistentVolumeClaim.ClaimName, v.PersistentVolumeClaim.ReadOnly
	}
	if v.HostPath != nil {
		m.path = v.HostPath.Path
	}
	if v.NFS != nil {
		m.path, m.isReadOnly = v.NFS.Path, v.NFS.ReadOnly
	}
	switch {
	case v.Projected != nil:
		m.sort = gitMount
	case strings.HasPrefix(v.Name, dockeropts.ComposeDirectoryPrefix):
		m.sort = dataMount
	case strings.HasPrefix(v.Name, composeview.AnonymousVolumePrefix):
		m.sort = unnamedMount
	case m.claim != "", v.NFS != nil, v.HostPath != nil && !composeview.IsSystemPath(m.path):
		m.sort = namedMount
	case v.EmptyDir != nil, v.Ephemeral != nil:
		m.sort = scratchMount
	default:
		m.sort = otherMount
	}
	return m
}
