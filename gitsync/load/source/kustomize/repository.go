package kustomize

import (
	"context"
	"errors"
	"path"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/gitsync/load/filetree"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// repository resolves the references of kustomizations. It can read the whole repository, not just the loaded tree.
// Only readAll is safe for concurrent use.
type repository struct {
	files  *source.Repository // a fork: a file is not used just because it was looked at
	record *source.Repository // records the files that builds use
	parsed *kustomizationCache
	layers map[string]*layer

	mu     sync.Mutex
	inputs map[inputKey]*inputFile // guarded by mu
}

func (s *Source) newRepository(files *source.Repository) *repository {
	return &repository{
		files:  files.Fork(),
		record: files,
		parsed: &s.cache,
		layers: make(map[string]*layer),
		inputs: make(map[inputKey]*inputFile),
	}
}

// splitError returns the message of a *source.PathError as problem, and any other error as it is.
func splitError(err error) (problem string, other error) {
	if pathErr, ok := errors.AsType[*source.PathError](err); ok {
		return pathErr.Message, nil
	}
	return "", err
}

// kustomization returns the kustomization in a file, or nil if the file holds something else.
func (r *repository) kustomization(ctx context.Context, file filetree.Entry) (*kustomization, error) {
	if k, cached := r.parsed.get(file.ID); cached {
		return k, nil
	}
	text, err := r.files.Read(ctx, file)
	problem, err := splitError(err)
	if err != nil {
		return nil, err
	}
	if problem != "" {
		return &kustomization{
			value:    &yamltree.Value{Position: yamltree.Start()},
			problems: []object.Problem{source.NewProblem(object.CodeLimitExceeded, "", yamltree.Start(), problem)},
		}, nil
	}
	id := file.ID
	if id == "" {
		id = filetree.ContentID(text)
	}
	return r.parsed.parse(id, text), nil
}

// layer returns the kustomization in a directory with its references resolved, or nil if the directory has none.
func (r *repository) layer(ctx context.Context, dir filetree.Entry) (*layer, error) {
	if l, ok := r.layers[dir.Path]; ok {
		return l, nil
	}
	entries, err := r.files.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	var l *layer
	for _, e := range entries {
		if e.Mode != filetree.ModeFile || !source.IsKustomization(e.Path) {
			continue
		}
		k, err := r.kustomization(ctx, e)
		if err != nil {
			return nil, err
		}
		if k == nil {
			continue
		}
		if l != nil {
			l.addProblem(r, yamltree.Start(), "",
				"is in the same directory as %s: kustomize accepts only one of them", path.Base(e.Path))
			continue
		}
		l = &layer{kustomization: k, dir: dir.Path, file: e.Path, resolving: true}
		for _, p := range k.problems {
			p.Path = r.files.DisplayPath(l.file)
			l.problems = append(l.problems, p)
		}
		l.uses = append(l.uses, resolvedUse{file: e, Use: library.Use{As: library.Config}})
	}
	r.layers[dir.Path] = l
	if l == nil {
		return nil, nil
	}
	for _, use := range l.kustomization.uses {
		if err := r.resolve(ctx, l, use); err != nil {
			return nil, err
		}
	}
	l.resolving = false
	return l, nil
}

// resolve looks up one reference of a layer. It adds the target to l.uses, or records a problem.
func (r *repository) resolve(ctx context.Context, l *layer, use library.Use) error {
	reject := func(problem string) error {
		l.addProblem(r, l.positionOf(use.Field), use.Field, "%s", problem)
		return nil
	}
	name := path.Join(l.dir, use.Path)
	switch {
	case path.IsAbs(use.Path):
		return reject("is an absolute path: make it relative to this kustomization")
	case name == ".." || strings.HasPrefix(name, "../"):
		return reject("points outside the repository: copy what you need into it")
	case name == ".":
		name = ""
	}
	entry, err := r.files.Find(ctx, name)
	problem, err := splitError(err)
	if err != nil {
		return err
	}
	if problem != "" {
		return reject(problem)
	}
	if entry.Mode == filetree.ModeDir {
		return r.resolveDirectory(ctx, l, use, entry)
	}
	switch {
	case use.As == library.Component:
		return reject("must be a directory with a component, not a file")
	case l.dir != "" && !strings.HasPrefix(name, l.dir+"/"):
		return reject("is outside this kustomization's directory, so kustomize will not read it: " +
			"add a kustomization next to the file and list that directory")
	case use.As == library.Resource && name == path.Join(r.files.Subdir(), source.ClusterFile):
		return reject("is always read on its own: do not list it here")
	}
	l.uses = append(l.uses, resolvedUse{Use: use, file: entry})
	if use.As == library.Plugin {
		return r.resolvePlugin(ctx, l, use, entry)
	}
	return nil
}

// resolveDirectory resolves a layer's reference to a directory.
func (r *repository) resolveDirectory(ctx context.Context, l *layer, use library.Use, dir filetree.Entry) error {
	target, err := r.layer(ctx, dir)
	problem, err := splitError(err)
	if err != nil {
		return err
	}
	switch {
	case problem != "":
	case use.As == library.Data || use.As == library.Config:
		problem = "is a directory: list the files in it"
	case target == nil:
		problem = "is a directory without a kustomization: list its files, or add a kustomization.yaml that does"
	case target.resolving:
		problem = "refers back to this kustomization"
	case use.As == library.Component && target.Kustomization != nil && !target.isComponent():
		problem = "is not a component: list it in resources, or give it kind: Component"
	case use.As == library.Resource && target.isComponent():
		problem = "is a component: list it in components"
	case use.As == library.Plugin && !target.onlyListsResources():
		problem = "modifies plugin configurations, which is not supported: " +
			"use only resources in its kustomization, or list the files here"
	}
	if problem != "" {
		l.addProblem(r, l.positionOf(use.Field), use.Field, "%s", problem)
		return nil
	}
	l.uses = append(l.uses, resolvedUse{Use: use, layer: target})
	if use.As == library.Plugin {
		return r.resolvePlugins(ctx, l, use, target)
	}
	return nil
}

// resolvePlugins resolves the references of all plugin configurations in dir, as if l listed their files directly.
func (r *repository) resolvePlugins(ctx context.Context, l *layer, use library.Use, dir *layer) error {
	for _, inner := range dir.uses {
		var err error
		switch {
		case inner.layer != nil && !inner.layer.onlyListsResources():
			// reports the problem
			return r.resolveDirectory(ctx, l, use, filetree.Entry{Path: inner.layer.dir, Mode: filetree.ModeDir})
		case inner.layer != nil:
			err = r.resolvePlugins(ctx, l, use, inner.layer)
		case inner.As == library.Resource:
			l.uses = append(l.uses, resolvedUse{Use: use, file: inner.file})
			err = r.resolvePlugin(ctx, l, use, inner.file)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// resolvePlugin resolves the references in one plugin configuration file.
func (r *repository) resolvePlugin(ctx context.Context, l *layer, use library.Use, file filetree.Entry) error {
	text, err := r.files.Read(ctx, file)
	problem, err := splitError(err)
	if err != nil {
		return err
	}
	if problem != "" {
		l.addProblem(r, l.positionOf(use.Field), use.Field, "%s", problem)
		return nil
	}
	pluginUses, rejections := library.ReadPlugin(text, use.Field)
	for _, rejection := range rejections {
		l.addProblem(r, l.positionOf(use.Field), use.Field, "%s", rejection.Message)
	}
	for _, next := range pluginUses {
		if err := r.resolve(ctx, l, next); err != nil {
			return err
		}
	}
	return nil
}
