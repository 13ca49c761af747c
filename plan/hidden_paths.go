package plan

import (
	"maps"
	pathpkg "path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// projectChange is what a plan does to the data of a Compose project.
type projectChange struct {
	r         state.Reader
	namespace string
	transfers []transferRequest
	reported  map[string][]string // caches reportedVolumePaths
	// claims are those that the project has after the plan, by name.
	claims        map[string]object.Object
	removedClaims map[string]bool
	// before and after have the project's relative paths that are on volumes. Under Compose they form one tree, but
	// here "." and "./uploads" have a volume each.
	before, after mountTable
}

func (p *Plan) projectChange(r state.Reader, namespace string) *projectChange {
	claims := map[string]object.Object{}
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, namespace) {
		if claim.DeletionTimestamp == nil {
			claims[claim.Name] = claim
		}
	}
	change := &projectChange{r: r, namespace: namespace, transfers: p.transfers, reported: map[string][]string{}}
	change.claims, change.removedClaims = claims, map[string]bool{}
	change.before = foldersOf(claims)
	for i := range p.Changes {
		switch c := &p.Changes[i]; {
		case c.Key.Namespace != namespace || c.Kind.Kind != "PersistentVolumeClaim":
		case c.Action == Delete:
			delete(claims, c.Key.Name)
			change.removedClaims[c.Key.Name] = true
		case c.After != nil:
			claims[c.Key.Name] = c.After
		}
	}
	change.after = foldersOf(claims)
	return change
}

// maxProjectDepth is more than the number of ".." in any relative path.
const maxProjectDepth = 64

// foldersOf returns the relative paths that claims keep, below an imaginary directory of the project.
func foldersOf(claims map[string]object.Object) mountTable {
	folders, directory := mountTable{}, strings.Repeat("/\x00", maxProjectDepth)
	for name, claim := range claims {
		for relative := range strings.SplitSeq(claim.GetAnnotations()[dockeropts.ComposeSourceAnnotation], ", ") {
			if top, rest := composeview.SplitDirectory(relative); composeview.DirectoryClaim(top) == name {
				stored := location{name, pathpkg.Join("/", rest)}
				folders[pathpkg.Join(directory, relative)] = mount{location: stored, sort: dataMount}
			}
		}
	}
	return folders
}

// movedFolders returns where a service's new mounts show a relative path whose data is on another volume now.
func (c *projectChange) movedFolders(mounts mountTable) (paths []string) {
	for _, folder := range pathsIn(c.before, c.after) {
		old, next := c.before.at(folder), c.after.at(folder)
		if next.sort == noMount || !c.losesData(old, next) {
			continue
		}
		for target, m := range mounts {
			rest, isInside := cutDir(next.path, m.path)
			switch at := pathpkg.Join(target, rest); {
			case m.claim != next.claim:
			case isInside && mounts.at(at).location == next.location:
				paths = append(paths, at)
			case next.path == "/" && pathpkg.Base(m.path) == pathpkg.Base(folder): // a single file
				paths = append(paths, target)
			}
		}
	}
	return paths
}

// hiddenIn returns the paths at which a service's new mounts hide what its old ones have. volumePaths are the
// VOLUMEs of its image.
func (c *projectChange) hiddenIn(old, next serviceMounts, volumePaths []string) (paths []string) {
	before, after := old.withImage(volumePaths), next.withImage(volumePaths)
	for _, at := range slices.Concat(pathsIn(before), volumePaths) {
		was, now := before.at(at), after.at(at)
		_, isMounted := after[at]
		var hides bool
		switch {
		case was.sort == gitMount:
			hides = isMounted && now.sort == dataMount
		case was.sort.isRelativeData() && now.sort == gitMount:
			hides = isMounted || was.hasData(c.r, c.namespace)
		case !c.losesData(was, now):
		case was.sort.isRelativeData() && now.sort.isRelativeData():
			changesDirectory := (was.claim == "") != (now.claim == "") // x-mainstay.directory is added or removed
			hides = changesDirectory || c.isFileOf(was, now) || c.isFileOf(now, was)
		case isMounted:
			hides = was.sort == unnamedMount || now.sort == unnamedMount
		default: // The mount is removed. Docker would give the volume to the next container.
			hides = slices.Contains(volumePaths, at)
		}
		if hides {
			paths = append(paths, at)
		}
	}
	return paths
}

// isFileOf reports whether two mounts are the same relative path, as a single file and as a folder. The folder is the
// whole volume, and the file lies in it.
func (c *projectChange) isFileOf(file, folder mount) bool {
	for relative, m := range c.before {
		isFile := file.location == location{m.claim, "/" + pathpkg.Base(relative)} && pathpkg.Ext(relative) != ""
		if isFile && m.path == "/" && folder.location == m.location {
			return true
		}
	}
	return false
}

// volumePaths returns the VOLUMEs of a service's image. If it has kept some, but neither a container nor the claim
// names them, they may be anywhere.
func (c *projectChange) volumePaths(service string, old, next serviceMounts) (paths []string) {
	paths = c.reportedVolumePaths(service)
	kept := mount{location: location{claim: old.imageClaim}, sort: unnamedMount}
	if len(paths) > 0 || old.imageClaim == "" || !kept.hasData(c.r, c.namespace) {
		return paths
	}
	if recorded := volumes.ImagePaths(c.r, c.key(old.imageClaim)); recorded != nil {
		return recorded
	}
	paths = slices.DeleteFunc(pathsIn(old.declared, next.declared), func(at string) bool {
		return old.declared[at].sort == gitMount || next.declared[at].sort == gitMount
	})
	return append(paths, "/")
}

// reportedVolumePaths returns the VOLUMEs that the containers of a service have.
func (c *projectChange) reportedVolumePaths(service string) []string {
	paths, isKnown := c.reported[service]
	if isKnown {
		return paths
	}
	for pod := range state.List[*corev1.Pod](c.r, c.namespace) {
		for _, m := range volumes.ImageMounts(pod, service) {
			paths = append(paths, m.MountPath)
		}
	}
	c.reported[service] = paths
	return paths
}

// losesData reports whether there may be data in one mount that another does not show.
func (c *projectChange) losesData(old, next mount) bool {
	isKept := old.path == next.path && (old.claim == next.claim || c.isRenamed(old.claim, next.claim))
	return !isKept && old.hasData(c.r, c.namespace)
}

// isRenamed reports whether a claim gets the volume of another, by a rename or by its revert.
func (c *projectChange) isRenamed(from, to string) bool {
	volume := volumes.LastVolume(c.r, c.key(from))
	if volume == nil {
		return false
	}
	isRequested := func(t transferRequest) bool { return t.claim == c.key(to) && t.spec.Volume == volume.Name }
	return slices.ContainsFunc(c.transfers, isRequested) || slices.Contains(tables.FormerClaims(volume), c.key(to))
}

func (c *projectChange) key(claim string) state.Key {
	return state.Key{Namespace: c.namespace, Name: claim}
}

func pathsIn(all ...mountTable) (paths []string) {
	for _, table := range all {
		paths = slices.AppendSeq(paths, maps.Keys(table))
	}
	return paths
}

// cutDir returns the part of an absolute path that follows a directory. ok is false if the path is not in it.
func cutDir(name, dir string) (rest string, ok bool) {
	return strings.CutPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/")
}
