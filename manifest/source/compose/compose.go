// Package compose is the source for Compose projects. It finds them in a tree, lets package project read them and
// package convert turn them into objects, and maps the fields of these back to the Compose files. Start at Find, then
// Source.Applications.
package compose

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// keptTrees is the number of recent trees whose projects are cached: the active commit, and a few plans.
const keptTrees = 4

// Source renders the projects of trees. What a project depends on is known only after it has been rendered. So Source
// keeps each rendering with its lookups, and reuses it while these have the same answers. The zero value is ready to
// use, and it is safe for concurrent use.
type Source struct {
	mu     sync.Mutex
	recent []map[string]*rendering // by variant.id, the latest tree first; guarded by mu
}

// Project is a Compose project of one tree. It implements source.Unit.
type Project struct {
	*rendering
	application *source.Application
	used        []filetree.Entry // the files that it has read
	conflict    []object.Problem
}

// Applications returns an application for each project that has one of these main files, and the files that they use.
// middlewares has the names of those that manifests declare in the namespace default.
func (s *Source) Applications(
	ctx context.Context, scope *source.Scope, mains []string, middlewares []string,
) ([]*source.Application, *Files, error) {
	projects, err := s.projects(ctx, scope, mains, middlewares)
	if err != nil {
		return nil, nil, err
	}
	var apps []*source.Application
	for _, p := range projects {
		p.application.Skipped = cmp.Or(skip.Project(p.application, scope.Cluster), whyOmitted(scope, p.application))
		p.application.Build = func(context.Context) ([]source.Unit, error) { return []source.Unit{p}, nil }
		apps = append(apps, p.application)
	}
	checkNames(projects)
	checkFollowed(projects)
	files := filesOf(scope, projects)
	files.Notes = checkEnvironments(projects)
	return apps, files, nil
}

// treeRenderer renders the projects of one tree.
type treeRenderer struct {
	*Source
	scope    *source.Scope
	settings string                // a digest of the cluster's
	size     atomic.Int64          // the loader charges it only when all projects have been rendered
	all      map[string]*rendering // by variant.id
}

// projects returns the projects that have these main files, except for those that another one includes.
func (s *Source) projects(
	ctx context.Context, scope *source.Scope, files []string, middlewares []string,
) ([]*Project, error) {
	cluster, _ := json.Marshal(scope.Cluster) // it was decoded from JSON
	t := &treeRenderer{Source: s, scope: scope, settings: encrypted.Digest(string(cluster))}
	t.all = map[string]*rendering{}
	var variants []variant
	for _, file := range files {
		for _, choice := range project.ChoicesOf(scope, file) {
			variants = append(variants, variant{choice: choice})
		}
	}
	projects, err := t.renderAll(ctx, variants)
	if err != nil {
		return nil, err
	}
	projects = withoutIncluded(projects)
	if err := t.connect(ctx, projects, middlewares); err != nil {
		return nil, err
	}
	s.remember(t.all)
	return projects, nil
}

func (t *treeRenderer) renderAll(ctx context.Context, variants []variant) ([]*Project, error) {
	projects := make([]*Project, len(variants))
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i, v := range variants {
		group.Go(func() (err error) {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			name := t.scope.Repository.DisplayPath(v.choice.File)
			ctx := limits.At(ctx, limits.Place{Path: name, Line: 1, Column: 1})
			defer child.MeterCaller(ctx)()
			projects[i], err = t.project(ctx, v)
			if err != nil {
				return err
			}
			return limits.Afford(ctx, t.size.Add(int64(projects[i].output.Size)))
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	for _, p := range projects {
		t.all[p.id] = p.rendering
	}
	return projects, nil
}

// project returns a cached project if there is one, and otherwise renders it.
func (t *treeRenderer) project(ctx context.Context, v variant) (*Project, error) {
	check := func(r *rendering) (key string, used []filetree.Entry, err error) {
		files := v.choice.Visible(t.scope.Repository)
		digest, err := files.Digest(ctx, r.lookups)
		key = strings.Join([]string{"compose", digest, t.settings, files.DisplayPath(v.choice.File), r.id}, " ")
		return key, files.Used(), err
	}
	for _, r := range t.candidates(v.id()) {
		if key, used, err := check(r); err != nil || key == r.key {
			return newProject(r, used), err
		}
	}
	r, err := render(ctx, t.scope, v)
	if err != nil {
		return nil, err
	}
	key, used, err := check(r)
	r.key = key
	return newProject(r, used), err
}

func (s *Source) candidates(id string) (found []*rendering) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, tree := range s.recent {
		if r := tree[id]; r != nil && !slices.Contains(found, r) {
			found = append(found, r)
		}
	}
	return found
}

func (s *Source) remember(tree map[string]*rendering) {
	s.mu.Lock()
	defer s.mu.Unlock()
	others := slices.DeleteFunc(s.recent, func(other map[string]*rendering) bool { return maps.Equal(other, tree) })
	s.recent = append([]map[string]*rendering{tree}, others[:min(len(others), keptTrees-1)]...)
}

func newProject(r *rendering, used []filetree.Entry) *Project {
	id := source.ID{Kind: object.ComposeKind, Namespace: r.namespace, Name: r.namespace}
	declaration := source.Fragment{
		Value:  &yamltree.Value{Type: yamltree.Object, Position: yamltree.Start()},
		Locate: func(pos yamltree.Position) source.Place { return source.Place{Path: r.root, Position: pos} },
		MadeOf: r.madeOf,
	}
	app := &source.Application{ID: id, Object: &source.Object{ID: id, Fragment: declaration}}
	app.Submodule, app.IsPreview = r.choice.Submodule, r.choice.Preview != nil
	app.Keys, app.DisabledBuilds = r.keys, r.disabledBuilds
	app.VariableFiles, app.Mounted = r.variableFiles, r.mountedBy
	app.TargetNamespace, app.Artifacts = r.namespace, []source.Artifact{{Path: r.dir}}
	return &Project{rendering: r, application: app, used: used}
}

// withoutIncluded removes the projects that are part of another. Those that include each other stay, with the problem.
func withoutIncluded(projects []*Project) []*Project {
	includers := map[string][]*Project{}
	for _, p := range projects {
		for _, file := range p.included {
			includers[file] = append(includers[file], p)
		}
	}
	return slices.DeleteFunc(slices.Clone(projects), func(p *Project) bool {
		isOuter := func(other *Project) bool { return other != p && !slices.Contains(p.included, other.file) }
		return slices.ContainsFunc(includers[p.file], isOuter)
	})
}

// checkNames gives a problem to each project that has the namespace of an earlier one, unless one of them is skipped.
func checkNames(projects []*Project) {
	first := map[string]*Project{}
	for _, p := range projects {
		if p.application.Skipped != nil {
			continue
		}
		if other := first[p.namespace]; other != nil {
			const text = "this project and the one in %s both get the namespace %s: give one of them another `name:`"
			p.conflict = []object.Problem{p.nameAt.Problem(object.CodeConflict, text, other.root, p.namespace)}
		}
		first[p.namespace] = cmp.Or(first[p.namespace], p)
	}
}

// CacheKey implements source.Unit.
func (p *Project) CacheKey() string {
	if p.conflict != nil {
		return ""
	}
	return p.key
}

// Read implements source.Unit. Source.Applications has read everything.
func (p *Project) Read(context.Context) error { return nil }

// Render implements source.Unit.
func (p *Project) Render(
	_ context.Context, problems *yamltree.Problems, emit func(source.Document),
) (source.Output, error) {
	out := p.output
	out.Problems = slices.Concat(out.Problems, p.conflict)
	if len(out.Problems) > 0 {
		return out, nil
	}
	for _, document := range p.documents {
		for _, document.Value = range document.File.Parse(document.File.Text, problems) {
			emit(document)
		}
	}
	return out, nil
}
