package plan

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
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
	// removed are the paths at which removed containers write to a volume, and at which no new container has one. added
	// are the workloads of those new containers.
	removed, added []string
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

// containerID identifies a container across commits.
type containerID struct {
	workload state.Key // or the Compose service, because that may move to another workload
	name     string    // "" for a Compose service
}

func (id containerID) isService() bool { return id.name == "" }

// containerSet has the containers of a plan's workloads, either before or after their change.
type containerSet map[containerID]serviceMounts

func (s containerSet) add(key state.Key, workload object.Object) {
	for name, mounts := range containersOf(workload) {
		id := containerID{key, name}
		if isOfProject(workload) {
			id = containerID{workload: state.Key{Namespace: key.Namespace, Name: name}}
		}
		s[id] = mounts
	}
}

// mountChanges returns the plan's changes of mounts that need confirmation, sorted.
func (p *Plan) mountChanges(r state.Reader) (changes mountChanges) {
	before, after := containerSet{}, containerSet{}
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Action == Record {
			continue // the workload stays, although After is nil
		}
		before.add(c.Key, c.Before)
		after.add(c.Key, c.After)
	}
	projects := map[string]*projectChange{}
	projectOf := func(namespace string) *projectChange {
		if projects[namespace] == nil {
			projects[namespace] = p.projectChange(r, namespace)
		}
		return projects[namespace]
	}
	for id, next := range after {
		namespace, old := id.workload.Namespace, before[id]
		if !id.isService() {
			changes.add(id.workload, nil, unmountedPaths(r, namespace, old.declared, next.declared))
			continue
		}
		hidden, unmounted := projectOf(namespace).changedPaths(id.workload.Name, old, next)
		changes.add(id.workload, hidden, unmounted)
	}
	changes.addRemoved(r, before, after, projectOf)
	changes.sort()
	return changes
}

func (m *mountChanges) sort() {
	for _, list := range []*[]string{&m.workloads, &m.hidden, &m.unmounted, &m.removed, &m.added} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
}

// addRemoved compares each removed container with the new ones of its namespace. Nothing says whether one of them is
// the same program under a new name, and a rename must not hide the loss of a volume.
func (m *mountChanges) addRemoved(r state.Reader, before, after containerSet, projectOf func(string) *projectChange) {
	added := map[string]*newContainers{} // by namespace
	for id, next := range after {
		if _, existed := before[id]; existed {
			continue
		}
		namespace := id.workload.Namespace
		if added[namespace] == nil {
			added[namespace] = &newContainers{mounts: mountTable{}}
		}
		added[namespace].add(id.workload, next.declared)
	}
	for id, old := range before {
		namespace := id.workload.Namespace
		successors, mounts := added[namespace], old.declared
		if _, stays := after[id]; stays || successors == nil {
			continue
		}
		if id.isService() && old.imageClaim != "" {
			mounts = old.withImage(projectOf(namespace).volumePaths(id.workload.Name, old, serviceMounts{}))
		}
		for _, at := range unmountedPaths(r, namespace, mounts, successors.mounts) {
			m.workloads = append(m.workloads, id.workload.String())
			m.removed = append(m.removed, id.workload.String()+":"+at)
			m.added = append(m.added, successors.workloads...)
			successors.workloads = nil // they are listed once
		}
	}
}

// newContainers are the containers that a plan adds to a namespace.
type newContainers struct {
	workloads []string
	mounts    mountTable // at each path, a volume if any of them has one there
}

func (n *newContainers) add(workload state.Key, mounts mountTable) {
	n.workloads = append(n.workloads, workload.String())
	for at, m := range mounts {
		if n.mounts[at].sort.isEphemeral() && m.sort != otherMount {
			n.mounts[at] = m
		}
	}
}

// unmountedPaths returns the paths at which a container can write to a volume now, and would have none.
func unmountedPaths(r state.Reader, namespace string, before, after mountTable) (paths []string) {
	candidates := pathsIn(before)
	for at, now := range after {
		if _, isListed := before[at]; now.sort == scratchMount && !isListed {
			candidates = append(candidates, at) // it may be inside a volume
		}
	}
	for _, at := range candidates {
		was := before.at(at)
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
