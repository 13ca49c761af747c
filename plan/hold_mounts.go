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
	// removed are such paths of removed containers, if a new container takes their place. added are the workloads of
	// those new containers.
	removed, added []string
	// renames need no confirmation, but tell the author how to keep the data.
	renames []claimRename
}

func (m *mountChanges) add(workload state.Key, hidden, unmounted []string) {
	for _, at := range hidden {
		m.hidden = append(m.hidden, workload.String()+":"+at)
	}
	for _, at := range unmounted {
		m.unmounted = append(m.unmounted, workload.String()+":"+at)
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
	compare := &mountComparer{plan: p, r: r, projects: map[string]*projectChange{}}
	replacements := map[string]*replacement{} // by namespace
	for id, next := range after {
		namespace := id.workload.Namespace
		if id.isService() {
			changes.add(id.workload, compare.project(namespace).movedFolders(next.declared), nil)
		}
		if old, existed := before[id]; existed {
			hidden, unmounted := compare.lostPaths(id, old, next)
			changes.add(id.workload, hidden, unmounted)
			changes.renames = append(changes.renames, compare.missingRenames(namespace, old, next)...)
			continue
		}
		if replacements[namespace] == nil {
			replacements[namespace] = &replacement{removed: containerSet{}, added: containerSet{}}
		}
		replacements[namespace].added[id] = next
	}
	for id, old := range before {
		if _, stays := after[id]; !stays && replacements[id.workload.Namespace] != nil {
			replacements[id.workload.Namespace].removed[id] = old
		}
	}
	for _, replaced := range replacements {
		changes.addReplacement(compare, replaced)
	}
	changes.sort()
	changes.renames = oncePerClaim(changes.renames)
	return changes
}

// sort also removes duplicates.
func (m *mountChanges) sort() {
	for _, list := range []*[]string{&m.workloads, &m.hidden, &m.unmounted, &m.removed, &m.added} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	m.unmounted = slices.DeleteFunc(m.unmounted, func(at string) bool {
		_, isHidden := slices.BinarySearch(m.hidden, at)
		return isHidden
	})
}

// replacement has the containers that a plan removes from one namespace, and those that it adds.
type replacement struct{ removed, added containerSet }

// maxSuccessors bounds the comparisons for each removed container. With more new containers, all count as lacking its
// volumes.
const maxSuccessors = 100

// addReplacement compares each removed container with each new one. Nothing says which of them, if any, is the same
// program under a new name, and a rename must not hide the loss of a volume.
//
// For a Compose service, every new container must have its volumes. Manifests rename many containers at once, as with a
// Job for each release. For them, it is enough if as many new containers have a volume at the path as removed ones.
func (m *mountChanges) addReplacement(compare *mountComparer, r *replacement) {
	writers := map[string]int{} // by path
	for _, old := range r.removed {
		for at, was := range old.declared {
			if was.isWritableData() {
				writers[at]++
			}
		}
	}
	successors := r.added
	if len(successors) > maxSuccessors {
		successors = containerSet{{}: {declared: mountTable{}}}
	}
	for id, old := range r.removed {
		lacking := map[string][]containerID{} // by path
		for successor, next := range successors {
			hidden, unmounted := compare.lostPaths(id, old, next)
			for _, at := range slices.Concat(hidden, unmounted) {
				lacking[at] = append(lacking[at], successor)
			}
			m.renames = append(m.renames, compare.missingRenames(id.workload.Namespace, old, next)...)
		}
		for at, ids := range lacking {
			if keepers := len(successors) - len(ids); id.isService() || keepers < max(writers[at], 1) {
				m.addRemoved(id.workload, at, ids)
			}
		}
	}
}

func (m *mountChanges) addRemoved(workload state.Key, at string, successors []containerID) {
	m.workloads = append(m.workloads, workload.String())
	m.removed = append(m.removed, workload.String()+":"+at)
	for _, id := range successors {
		if id != (containerID{}) { // that one stands for too many
			m.added = append(m.added, id.workload.String())
		}
	}
}

// mountComparer compares the mounts of containers before and after a plan.
type mountComparer struct {
	plan     *Plan
	r        state.Reader
	projects map[string]*projectChange // by namespace
}

func (c *mountComparer) project(namespace string) *projectChange {
	if c.projects[namespace] == nil {
		c.projects[namespace] = c.plan.projectChange(c.r, namespace)
	}
	return c.projects[namespace]
}

// lostPaths returns a container's paths for mountChanges, if it gets other mounts.
func (c *mountComparer) lostPaths(id containerID, old, next serviceMounts) (hidden, unmounted []string) {
	namespace := id.workload.Namespace
	if !id.isService() {
		return nil, unmountedPaths(c.r, namespace, old.declared, next.declared)
	}
	project := c.project(namespace)
	volumePaths := project.volumePaths(id.workload.Name, old, next)
	hidden = project.hiddenIn(old, next, volumePaths)
	return hidden, unmountedPaths(c.r, namespace, old.withImage(volumePaths), next.withImage(volumePaths))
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
		if was.isWritableData() && after.at(at).sort.isEphemeral() && was.hasData(r, namespace) {
			paths = append(paths, at)
		}
	}
	return paths
}

func (m mount) isWritableData() bool { return m.sort.isData() && !m.isReadOnly }

// hasData reports whether a container may have written to a mount.
func (m mount) hasData(r state.Reader, namespace string) bool {
	if m.claim == "" {
		return m.sort.isData()
	}
	volume := volumes.LastVolume(r, state.Key{Namespace: namespace, Name: m.claim})
	return volume != nil &&
		(!provision.IsProvisionedVolume(volume) || volume.Annotations[provision.ProvisionedAnnotation] == "true")
}
