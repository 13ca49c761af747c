package setup

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// entryPoints returns the directories at or below top at which Flux or Argo CD may start to read.
func (r *Repository) entryPoints(top string) (entries []string) {
	isOutside := func(dir string) bool { return !isWithin(dir, top) }
	if len(r.bootstrap) > 0 {
		return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(r.bootstrap))), isOutside)
	}
	starts := slices.Collect(maps.Keys(r.declaring))
	for dir := range r.includes {
		if !r.lacksApplications(dir) {
			starts = append(starts, dir)
		}
	}
	for _, dir := range slices.Compact(slices.Sorted(slices.Values(starts))) {
		isTemplate := r.declaring[dir] != "" && len(r.names[dir]) == 0 && !slices.Contains(r.charts, dir)
		if !isTemplate && !isOutside(dir) && !r.isDeployed(dir) {
			entries = append(entries, dir)
		}
	}
	if slices.Contains(entries, ".") && len(r.targets["."]) == 1 { // a root application beside unrelated files
		return r.targets["."]
	}
	entries = r.joinParts(outermost(entries), top)
	for i, dir := range entries {
		if r.omitsRootApplication(dir) {
			entries[i] = r.targets[dir][0]
		}
	}
	inUse := slices.DeleteFunc(slices.Clone(entries), func(dir string) bool { return r.isLeftover(dir, entries) })
	if len(inUse) == 0 {
		return entries
	}
	return inUse
}

// omitsRootApplication reports whether dir has one application, which its kustomization does not list. Such an
// application is applied by hand, after the kustomization has installed the tool.
func (r *Repository) omitsRootApplication(dir string) bool {
	_, hasKustomization := r.includes[dir]
	declares := func(name string) bool { return r.appFiles[name] || r.declaring[name] != "" }
	return hasKustomization && len(r.targets[dir]) == 1 && !slices.ContainsFunc(r.included(dir), declares)
}

var archiveName = regexp.MustCompile(`(?i)(^|/)_*(archived?|attic|deprecated|disabled)(/|$)`)

// isLeftover reports whether dir holds applications that are no longer used: it is in an archive, or another entry
// point lists its neighbors but not dir.
func (r *Repository) isLeftover(dir string, entries []string) bool {
	parent := path.Dir(dir)
	if archiveName.MatchString(dir) {
		return true
	}
	if environmentName.MatchString(dir) || slices.ContainsFunc(strings.Split(parent, "/"), clustersName.MatchString) {
		return false
	}
	isNeighbor := func(name string) bool { return isWithin(name, parent) }
	return slices.ContainsFunc(entries, func(other string) bool {
		return !isNeighbor(other) && slices.ContainsFunc(r.included(other), isNeighbor)
	})
}

// lacksApplications reports whether the kustomization in dir lists nothing from a directory with applications.
func (r *Repository) lacksApplications(dir string) bool {
	return !slices.ContainsFunc(r.included(dir), func(name string) bool {
		return len(r.names[name]) > 0 || !r.dirs[name] && len(r.names[path.Dir(name)]) > 0
	})
}

// included returns what the kustomization in dir lists, and what that lists in turn.
func (r *Repository) included(dir string) []string {
	all := slices.Clone(r.includes[dir])
	for i := 0; i < len(all); i++ {
		for _, name := range r.includes[all[i]] {
			all = lists.AppendNew(all, name)
		}
	}
	return all
}

// reachableFrom returns the manifests that deploying these directories may read, also through further applications.
func (r *Repository) reachableFrom(dirs []string) (files []string) {
	seen := map[string]bool{}
	for queue := slices.Clone(dirs); len(queue) > 0; queue = queue[1:] {
		name := queue[0]
		if seen[name] {
			continue
		}
		seen[name] = true
		listed, isKustomization := r.includes[name]
		queue = append(queue, listed...)
		for _, file := range r.manifests {
			isOwn := path.Dir(file) == name && source.IsKustomization(file)
			if isOwn || !isKustomization && isWithin(file, name) {
				files = append(files, file)
				queue = append(queue, r.targets[path.Dir(file)]...)
				queue = append(queue, r.includes[path.Dir(file)]...)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(files)))
}

// isDeployed reports whether an application or a kustomization in another directory deploys dir.
func (r *Repository) isDeployed(dir string) bool {
	included := r.included(dir)
	for from, targets := range r.targets {
		isListed := slices.Contains(included, from) || slices.ContainsFunc(included, func(name string) bool {
			return !r.dirs[name] && path.Dir(name) == from
		})
		if !isWithin(from, dir) && !isListed && slices.ContainsFunc(targets, func(t string) bool {
			return isWithin(dir, t) && !isWithin(from, t)
		}) {
			return true
		}
	}
	for from, names := range r.includes {
		if !isWithin(from, dir) && slices.ContainsFunc(names, func(name string) bool { return isWithin(name, dir) }) {
			return true
		}
	}
	return false
}

// outermost returns the directories that are not below another one.
func outermost(dirs []string) []string {
	return slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool {
		return slices.ContainsFunc(dirs, func(other string) bool { return other != dir && isWithin(dir, other) })
	})
}

var (
	clustersName    = regexp.MustCompile(`^(clusters?|envs?|environments?|overlays|regions|sites|stages)$`)
	environmentName = regexp.MustCompile(`\b(prod|production|prd|staging|stage|stg|dev|development|test|qa|uat)\b`)
)

// joinParts replaces directories with their parent, if they are parts of one cluster and not alternatives.
func (r *Repository) joinParts(entries []string, top string) []string {
	for _, entry := range entries {
		parent := path.Dir(entry)
		parts := slices.DeleteFunc(slices.Clone(entries), func(dir string) bool { return !isWithin(dir, parent) })
		if len(parts) > 1 && parent != "." && isWithin(parent, top) && r.areParts(parts, parent) {
			return r.joinParts(outermost(slices.Sorted(slices.Values(append(entries, parent)))), top)
		}
	}
	return entries
}

// areParts reports whether directories are the children of parent, and declare different applications.
func (r *Repository) areParts(dirs []string, parent string) bool {
	declaredIn := map[string]string{}
	for _, dir := range dirs {
		if path.Dir(dir) != parent || environmentName.MatchString(path.Base(dir)) {
			return false
		}
		for from, names := range r.names {
			if !isWithin(from, dir) && !slices.Contains(r.included(dir), from) {
				continue
			}
			for _, name := range names {
				if other := declaredIn[name]; other != "" && other != dir {
					return false
				}
				declaredIn[name] = dir
			}
		}
	}
	return !clustersName.MatchString(path.Base(parent))
}

// overlays returns the kustomizations below top that share workloads, and so are alternatives.
func (r *Repository) overlays(top string) (overlays []string) {
	if _, decides := r.includes[top]; decides {
		return nil
	}
	users := map[string][]string{} // by file
	for dir := range r.includes {
		if !isWithin(dir, top) || r.isIncluded(dir) {
			continue
		}
		for _, name := range r.included(dir) {
			if r.workloads[name] && !slices.Contains(users[name], dir) {
				users[name] = append(users[name], dir)
			}
		}
	}
	for _, dirs := range users {
		if len(dirs) > 1 {
			overlays = append(overlays, dirs...)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(overlays)))
}

func (r *Repository) isIncluded(dir string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(r.includes)), func(names []string) bool {
		return slices.Contains(names, dir)
	})
}
