package setup

import (
	"path"
	"path/filepath"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// excludeResource excludes the entry of a kustomization that has a problem. If the problem is in no entry, it excludes
// the kustomization, unless another one or --path needs it.
func (r *round) excludeResource(p object.Problem) {
	name := r.inRepository(p.Path)
	status, cause := survey.VerdictOn(p)
	e := exclusion{reason: reasonOf(status, cause)}
	isOwnFile := path.Base(name) == source.ClusterFile || source.IsKustomization(name)
	mayBeListed := p.Object == "" && !isOwnFile && isWithin(name, r.path) // Flux lists the files of --path itself
	var lost []string
	switch entry, dir := r.resourceAt(p), path.Dir(name); {
	case entry != "" && p.Code == object.CodeUnavailable:
		e.url = entry
	case entry != "" && !r.found.dirs[path.Join(dir, entry)]:
		lost = []string{path.Join(dir, entry)}
		e.url = "./" + lost[0]
	case r.found.isIncluded(name), mayBeListed && slices.Contains(r.found.manifests, name):
		lost = []string{name}
		e.url = "./" + name
	case source.IsKustomization(name) && dir != r.path && isWithin(dir, r.path) && !r.found.isIncluded(dir):
		lost = r.found.reachableFrom([]string{dir})
		e.file = filepath.Dir(p.Path)
	default:
		return
	}
	above := r.found.kustomizationsAbove(lost) // they may set the namespace of a policy
	lost = r.onDisk(lost)
	guards := r.readItems(slices.Concat(lost, r.onDisk(above)), nil)
	r.items = append(r.items, guards...)
	if r.exclude(e, func(it item) bool { return slices.Contains(lost, filepath.Clean(it.path)) }) {
		r.lostGuards = append(r.lostGuards, guards...)
	}
}

// kustomizationsAbove returns the files of the kustomizations that include one of these files.
func (r *Repository) kustomizationsAbove(files []string) (above []string) {
	isWanted := func(name string) bool { return slices.Contains(files, name) }
	for _, name := range r.manifests {
		if source.IsKustomization(name) && slices.ContainsFunc(r.included(path.Dir(name)), isWanted) {
			above = append(above, name)
		}
	}
	return above
}

// resourceAt returns the resource of a kustomization at which a problem points, or "".
func (r *round) resourceAt(p object.Problem) string {
	if !source.IsKustomization(p.Path) {
		return ""
	}
	for _, k := range survey.Skim(r.read(p.Path)) {
		for _, entry := range resourcesOf(k) {
			if entry.Position == yamltree.PositionOf(p) {
				return entry.Text
			}
		}
	}
	return ""
}

// resourcesOf returns the files and directories that a kustomization lists.
func resourcesOf(k survey.Document) (entries []*yamltree.Value) {
	for _, field := range []string{"resources", "bases", "components"} {
		entries = append(entries, yamltree.ListField(k.Value, field)...)
	}
	return entries
}
