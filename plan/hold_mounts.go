package plan

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"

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
type containerSet map[containerID]container

type container struct {
	serviceMounts
	isJob bool
}

func (s containerSet) add(key state.Key, workload object.Object) {
	_, isJob := workload.(*batchv1.Job)
	for name, mounts := range containersOf(workload) {
		id := containerID{key, name}
		if isOfProject(workload) {
			id = containerID{workload: state.Key{Namespace: key.Namespace, Name: name}}
		}
		s[id] = container{mounts, isJob}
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
	for id, next := range after {
		namespace, old := id.workload.Namespace, before[id]
		if !id.isService() {
			changes.add(id.workload, nil, unmountedPaths(r, namespace, old.declared, next.declared))
			continue
		}
		if projects[namespace] == nil {
			projects[namespace] = p.projectChange(r, namespace)
		}
		hidden, unmounted := projects[namespace].changedPaths(id.workload.Name, old.serviceMounts, next.serviceMounts)
		changes.add(id.workload, hidden, unmounted)
	}
	changes.addRenamed(r, before, after)
	for _, list := range []*[]string{&changes.workloads, &changes.hidden, &changes.unmounted} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	return changes
}

// addRenamed compares each removed container with the new ones of its namespace that run the same image, because a
// rename must not hide the loss of a volume. Jobs do not count: one that replaces another usually does other work.
func (m *mountChanges) addRenamed(r state.Reader, before, after containerSet) {
	type program struct{ namespace, image string }
	added := map[program]mountTable{} // the mounts that are not ephemeral
	for id, next := range after {
		if _, existed := before[id]; existed || next.isJob {
			continue
		}
		key := program{id.workload.Namespace, next.image}
		if added[key] == nil {
			added[key] = mountTable{}
		}
		for at, now := range next.declared {
			if !now.sort.isEphemeral() {
				added[key][at] = now
			}
		}
	}
	for id, old := range before {
		_, stays := after[id]
		mounts, isReplaced := added[program{id.workload.Namespace, old.image}]
		if !stays && isReplaced && !old.isJob {
			m.add(id.workload, nil, unmountedPaths(r, id.workload.Namespace, old.declared, mounts))
		}
	}
}

// unmountedPaths returns the paths at which a container can write to a volume now, and would have none.
func unmountedPaths(r state.Reader, namespace string, before, after mountTable) (paths []string) {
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
