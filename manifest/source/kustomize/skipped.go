package kustomize

import (
	"fmt"
	"path"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// skipsFile removes a resource from a layer, and returns true, if spec.skip selects its file. It need not exist.
func (r *repository) skipsFile(l *layer, use library.Use) bool {
	m, dir := r.mountOf(l.dir)
	if use.As != library.Resource || m.record != r.scope.Repository || len(r.scope.Cluster.Skip) == 0 {
		return false
	}
	note := skip.File(path.Join(dir, use.Path), l.placeOf(use.Field), r.scope.Cluster)
	if note != nil {
		l.notes = append(l.notes, *note)
		l.redirect(use, nil)
	}
	return note != nil
}

// skipsParts reports whether a file, a remote base or a chart of the build is skipped.
func (b *build) skipsParts() bool {
	return slices.ContainsFunc(b.layers, func(l *layer) bool { return len(l.notes) > 0 })
}

// orphans returns the entries of a layer that change an object which the build lacks, and for which kustomize would
// fail. If a part of the build is skipped, they were written for it.
func (o *origins) orphans(l *layer) (fields []string) {
	exists := func(matches func(*origin) bool) bool {
		return slices.ContainsFunc(o.list, func(from *origin) bool {
			return slices.Contains(from.changedBy, l) && !(from.generated && overrides(from.v)) && matches(from)
		})
	}
	applies := map[string]bool{}
	for _, p := range o.patches(l) {
		applies[p.field] = applies[p.field] || p.optional || exists(p.selects)
		fields = lists.AppendNew(fields, p.field)
	}
	fields = slices.DeleteFunc(fields, func(field string) bool { return applies[field] })
	for i, r := range l.Replicas {
		if !exists(func(from *origin) bool { return !from.generated && slices.Contains(from.names, r.Name) }) {
			fields = append(fields, fmt.Sprintf("replicas[%d]", i))
		}
	}
	for _, kind := range []string{"ConfigMap", "Secret"} {
		for i, entry := range yamltree.ListField(l.value, generators[kind]) {
			isBase := func(from *origin) bool {
				return from.kind == kind && slices.Contains(from.names, yamltree.StringOf(entry.Get("name")))
			}
			if overrides(entry) && !exists(isBase) {
				fields = append(fields, fmt.Sprintf("%s[%d]", generators[kind], i))
			}
		}
	}
	return fields
}
