package gitsync

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// sourceFiles returns the files that may have changed each object, unless that is only its manifest. The list is empty
// if they are not known, as for the first build of an image. The head then counts as the object's last change.
func sourceFiles(set load.Set, desired []plan.Desired, r state.Reader) map[state.Key][]string {
	changed := changedBuilds(desired, r)
	all := map[state.Key][]string{}
	for i := range set.Objects {
		o := &set.Objects[i]
		built, isKnown := changed.filesOf(o.Object)
		if isKnown && len(built) == 0 && len(o.MadeOf) == 0 {
			continue
		}
		var files []string
		if isKnown {
			files = slices.Concat(declaringFiles(o), built)
		}
		all[tables.SourceKey(o.Kind, state.KeyOf(o.Object))] = files
	}
	return all
}

func declaringFiles(o *load.Object) []string {
	switch {
	case len(o.MadeOf) == 0:
		return []string{o.Path}
	case o.Application.IsProject():
		return slices.Concat(o.MadeOf, o.Application.VariableFiles, mountedFiles(o))
	}
	return o.MadeOf
}

// mountedFiles returns the files of its project that a workload mounts, or that a ConfigMap or a Secret may hold.
func mountedFiles(o *load.Object) (files []string) {
	if o.Kind.Kind == "ConfigMap" || o.Kind.Kind == "Secret" {
		return slices.Concat(slices.Collect(maps.Values(o.Application.Mounted))...)
	}
	if spec, _ := object.PodSpec(o.Object); spec != nil {
		for c := range podspec.Containers(spec) {
			files = append(files, o.Application.Mounted[c.Name]...)
		}
	}
	return files
}

// buildChanges has the files that cause each new built image. The list is empty if they are not known.
type buildChanges map[string][]string

func changedBuilds(desired []plan.Desired, r state.Reader) buildChanges {
	changes := buildChanges{}
	for i := range desired {
		next, isBuild := desired[i].Object.(*object.ImageBuild)
		if !isBuild {
			continue
		}
		live, isLive := state.Get[*object.ImageBuild](r, state.KeyOf(next))
		image := next.Spec.Resolved.Image
		if isLive && live.Spec.Resolved.Image == image {
			continue
		}
		changes[image] = nil
		isInOwnRepository := next.Spec.Resolved.Commit == ""
		if isInOwnRepository {
			changes[image] = desired[i].BuildFiles
		}
	}
	return changes
}

// filesOf returns the files that cause the new built images of a workload or an ImageBuild.
func (c buildChanges) filesOf(obj object.Object) (files []string, isKnown bool) {
	var images []string
	if build, ok := obj.(*object.ImageBuild); ok {
		images = []string{build.Spec.Resolved.Image}
	} else if spec, _ := object.PodSpec(obj); spec != nil && len(c) > 0 {
		images = object.PodImages(spec)
	}
	for _, image := range images {
		causes, isNew := c[image]
		if isNew && len(causes) == 0 {
			return nil, false
		}
		files = append(files, causes...)
	}
	return files, true
}

// findLastChanges finds the commits that last changed the files of objects whose declaration is new or changed.
func (l *commitLoader) findLastChanges(ctx context.Context, c *loadedCommit) map[string]lastChange {
	if l.submodule != "" {
		return nil // its head counts as the last change
	}
	var groups [][]string
	for i, stored := range plan.SourcesOf(c.desired, l.store.View()) {
		if d := &c.desired[i]; stored == nil || !bytes.Equal(stored.Spec.Declared, d.Declared) {
			groups = append(groups, c.filesOf(tables.SourceKey(d.Kind, state.KeyOf(d.Object)), d.Path))
		}
	}
	return lastChanges(ctx, c.commit, groups, cmp.Or(l.historyTimeout, maxHistoryTime))
}

// provenance returns the commit metadata to record in Source objects.
func (c *loadedCommit) provenance() plan.Commit {
	return plan.Commit{Hash: c.hash.String(), Author: c.author, LastChange: c.lastChange}
}

// lastChange returns the newest commit that changed any of an object's source files.
func (c *loadedCommit) lastChange(source *object.Source) (hash, author string, ok bool) {
	last, ok := c.takenHeads[tables.NamespaceOfSource(state.KeyOf(source))]
	if ok {
		return last.hash, last.author, true
	}
	for _, path := range c.filesOf(state.KeyOf(source), source.Spec.Path) {
		if change, known := c.lastChanges[path]; known && (!ok || change.age < last.age) {
			last, ok = change, true
		}
	}
	return last.hash, last.author, ok
}

// filesOf returns an object's source files.
func (c *loadedCommit) filesOf(source state.Key, manifest string) []string {
	if files, ok := c.sourceFiles[source]; ok {
		return files
	}
	return []string{manifest}
}
