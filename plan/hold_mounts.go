package plan

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// ReplaceMounts has as its value the Compose services, as namespace/name, whose directories may change between files
// of Git and data of the node.
const ReplaceMounts = "Replace-Mounts"

// mountSort is what a service gets for a relative path. It depends on whether Git has files there, and whether a
// service writes there.
type mountSort int

const (
	otherMount mountSort = iota
	gitMount
	dataMount
	folderMount // data, with the files of Git in it
)

// hides reports whether a service loses sight of files if it gets this sort in place of another.
func (after mountSort) hides(before mountSort) bool {
	hadData := before == dataMount || before == folderMount
	return after == gitMount && hadData || after == dataMount && before == gitMount
}

type containerMount struct{ container, path string }

// replacedMounts names the Compose services in which files of Git would hide a directory's data, or the reverse.
// Committing one file or adding a replica can be enough for that, so the author may not know.
func (p *Plan) replacedMounts() (services []string) {
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Before == nil || c.After == nil || c.Kind.Workload == nil ||
			c.After.GetLabels()[object.ComposeProjectLabel] == "" {
			continue
		}
		before := mountSorts(c.Before)
		for at, sort := range mountSorts(c.After) {
			if sort.hides(before[at]) {
				services = append(services, c.Key.Namespace+"/"+at.container)
			}
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}

func mountSorts(workload object.Object) map[containerMount]mountSort {
	spec, _ := object.PodSpec(workload)
	byVolume := map[string]mountSort{}
	for i := range spec.Volumes {
		byVolume[spec.Volumes[i].Name] = sortOf(&spec.Volumes[i])
	}
	sorts := map[containerMount]mountSort{}
	for c := range podspec.Containers(spec) { // a service that shares its network is a sidecar
		options, _ := dockeropts.ContainerOptionsOf(object.KindOf(workload).PodAnnotations(workload), c.Name)
		for _, m := range options.OwnMounts(c) {
			sorts[containerMount{c.Name, m.MountPath}] = byVolume[m.Name]
			if options.Folders[m.MountPath].Files != "" {
				sorts[containerMount{c.Name, m.MountPath}] = folderMount
			}
		}
	}
	return sorts
}

func sortOf(v *corev1.Volume) mountSort {
	switch {
	case v.Projected != nil:
		return gitMount
	case strings.HasPrefix(v.Name, dockeropts.ComposeDirectoryPrefix):
		return dataMount
	}
	return otherMount
}
