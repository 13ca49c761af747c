package plan

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// ReplaceMounts has as its value the Compose services and other workloads, as namespace/name, that may lose sight of
// files at a path.
const ReplaceMounts = "Replace-Mounts"

// mountChanges are the changes of mounts that need confirmation. Workloads and Compose services are given as
// namespace/name, and paths as namespace/name:path.
type mountChanges struct {
	workloads []string
	// hidden are the paths at which Compose services would no longer see the files that are there now, although the
	// commit names no other source for them. Committing one file, or adding a replica or another service, can be enough
	// for that, so the author may not know.
	hidden []string
	// unmounted are the paths that are on a writable volume now, and would be on none. Nothing fails if the program
	// goes on writing there, but those files are deleted with the container.
	unmounted []string
}

func (m *mountChanges) add(workload state.Key, hidden, unmounted []string) {
	for _, at := range hidden {
		m.hidden = append(m.hidden, workload.String()+":"+at)
	}
	for _, at := range unmounted {
		if !slices.Contains(hidden, at) {
			m.unmounted = append(m.unmounted, workload.String()+":"+at)
		}
	}
	if len(hidden) > 0 || len(unmounted) > 0 {
		m.workloads = append(m.workloads, workload.String())
	}
}

// mountChanges returns the plan's changes of mounts that need confirmation, sorted.
func (p *Plan) mountChanges(r state.Reader) (changes mountChanges) {
	p.addServiceMounts(r, &changes)
	p.addManifestMounts(r, &changes)
	for _, list := range []*[]string{&changes.workloads, &changes.hidden, &changes.unmounted} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	return changes
}

// addServiceMounts adds the changes of Compose services.
func (p *Plan) addServiceMounts(r state.Reader, changes *mountChanges) {
	before, after := map[state.Key]serviceMounts{}, map[state.Key]serviceMounts{}
	for i := range p.Changes { // A service may move to another workload.
		c := &p.Changes[i]
		for name, mounts := range servicesOf(c.Before) {
			before[state.Key{Namespace: c.Key.Namespace, Name: name}] = mounts
		}
		for name, mounts := range servicesOf(c.After) {
			after[state.Key{Namespace: c.Key.Namespace, Name: name}] = mounts
		}
	}
	projects := map[string]*projectChange{}
	for key, mounts := range after {
		if projects[key.Namespace] == nil {
			projects[key.Namespace] = p.projectChange(r, key.Namespace)
		}
		project := projects[key.Namespace]
		hidden := project.movedFolders(mounts.declared)
		var unmounted []string
		if old, existed := before[key]; existed {
			volumePaths := project.volumePaths(key.Name, old, mounts)
			hidden = append(hidden, project.hiddenIn(old, mounts, volumePaths)...)
			unmounted = p.unmountedPaths(r, key.Namespace, old.declared, mounts.withImage(volumePaths))
		}
		changes.add(key, hidden, unmounted)
	}
}

// addManifestMounts adds the changes of workloads that are not part of a Compose project.
func (p *Plan) addManifestMounts(r state.Reader, changes *mountChanges) {
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Before == nil || c.After == nil || isOfProject(c.After) {
			continue
		}
		for oldName, old := range containersOf(c.Before) {
			if len(old.declared) == 0 {
				continue
			}
			for name, next := range containersOf(c.After) {
				if name == oldName {
					changes.add(c.Key, nil, p.unmountedPaths(r, c.Key.Namespace, old.declared, next.declared))
				}
			}
		}
	}
}

// unmountedPaths returns the paths at which a container can write to a volume now, and would have none. A revert of the
// active commit has no such paths: it only returns to what ran before, and must not be delayed.
func (p *Plan) unmountedPaths(r state.Reader, namespace string, before, after mountTable) (paths []string) {
	if p.intent.RevertsActive {
		return nil
	}
	for at, was := range before {
		isWritable := was.sort.isData() && !was.isReadOnly
		if isWritable && after.at(at).sort.isEphemeral() && was.hasData(r, namespace) {
			paths = append(paths, at)
		}
	}
	return paths
}

// hasData reports whether a container may have written to a mount.
func (m mount) hasData(r state.Reader, namespace string) bool {
	if m.claim == "" {
		return m.sort.isData()
	}
	volume := volumes.LastVolume(r, state.Key{Namespace: namespace, Name: m.claim})
	return volume != nil &&
		(!provision.IsProvisionedVolume(volume) || volume.Annotations[provision.ProvisionedAnnotation] == "true")
}
