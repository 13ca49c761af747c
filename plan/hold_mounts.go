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

// mountSort is what a service gets for a relative path. It depends on whether Git has files there.
type mountSort int

const (
	otherMount mountSort = iota
	gitMount
	dataMount
)

type containerMount struct{ container, path string }

// replacedMounts names the Compose services in which files of Git would hide a directory's data, or the reverse.
// Committing or deleting one file is enough for that, so the author may not know.
func (p *Plan) replacedMounts() (services []string) {
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Before == nil || c.After == nil || c.Kind.Workload == nil ||
			c.After.GetLabels()[object.ComposeProjectLabel] == "" {
			continue
		}
		before := mountSorts(c.Before)
		for at, sort := range mountSorts(c.After) {
			if sort != otherMount && before[at] != otherMount && sort != before[at] {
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
		for _, m := range c.VolumeMounts {
			sorts[containerMount{c.Name, m.MountPath}] = byVolume[m.Name]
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
