package load

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// concurrentExpansions is how many objects are expanded at once. They may wait for remote hosts.
const concurrentExpansions = 8

// expansion is what one object of Flux or Argo CD deploys, or what the Compose files do.
type expansion struct {
	from    indexed
	object  *source.Object // nil for the Compose files
	lookups *lookups
	used    []Entry  // the files of the repository that it uses
	taken   []string // the files that are no longer manifests, by their paths as problems show them
	notes   []source.Note
	// problems are those of the object itself. It then has no applications.
	problems     []object.Problem
	applications []*builtApplication
	err          error // it fails the load only if the object is still declared in the end
}

// builtApplication is an application with its rendered units.
type builtApplication struct {
	*source.Application
	problems []object.Problem // why it has no units
	units    []renderedUnit
	lookups  []source.Lookup // those of all renderings of its chart
}

// manifests yields the manifests of all units, with their applications.
func (e *expansion) manifests(yield func(*source.Application, *decode.Manifest) bool) {
	for _, app := range e.applications {
		for _, unit := range app.units {
			if !yield(app.Application, unit.Manifest) {
				return
			}
		}
	}
}

// hasFailed reports whether some of its objects are unknown.
func (e *expansion) hasFailed() bool {
	failed := e.err != nil || len(e.problems) > 0
	for _, app := range e.applications {
		failed = failed || len(app.problems) > 0 || app.Skipped != nil
	}
	for _, m := range e.manifests {
		failed = failed || m.Unparsed.All
	}
	return failed
}

// expandAll renders the applications of all sources.
func (p *pass) expandAll(ctx context.Context) error {
	if err := p.expandObjects(ctx); err != nil {
		return err
	}
	if err := p.expandProjects(ctx); err != nil {
		return err
	}
	if len(p.projects.taken) > 0 && len(p.problems) == 0 { // the others may have seen the objects of these files
		if err := p.expandObjects(ctx); err != nil {
			return err
		}
	}
	for _, e := range p.sortedExpansions() {
		if e.err != nil {
			return e.err
		}
	}
	return nil
}

// expandObjects expands the objects of Flux and Argo CD, and those that they declare, until nothing changes. An
// expansion is repeated if its object has changed, or anything that it has looked up.
func (p *pass) expandObjects(ctx context.Context) error {
	for round := 0; ; round++ {
		x := p.newIndex()
		p.middlewares = x.middlewares
		next, stale := p.sortOut(x)
		problem, exceeded := p.checkLimits(round, next, stale)
		if exceeded {
			p.problems = append(p.problems, problem)
			return nil
		}
		if !p.rootLookups.holdIn(&index{definitions: x.definitions}) {
			if err := p.renderRootsAgain(ctx); err != nil {
				return err
			}
			continue
		}
		if len(stale) == 0 && maps.Equal(next, p.expansions) {
			return nil
		}
		results := make([]*expansion, len(stale))
		inParallel(len(stale), concurrentExpansions, func(i int) { results[i] = p.expand(ctx, x, stale[i]) })
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		for _, e := range results {
			next[e.object.ID] = e
		}
		p.expansions = next
	}
}

// sortedExpansions returns the expansions with parents before their children, and otherwise by ID.
func (p *pass) sortedExpansions() []*expansion {
	return slices.SortedFunc(maps.Values(p.expansions), func(a, b *expansion) int {
		return cmp.Or(depthOf(a.object)-depthOf(b.object), a.object.ID.Compare(b.object.ID))
	})
}

func depthOf(o *source.Object) (depth int) {
	for ; o.Owner != nil; o = o.Owner.Object {
		depth++
	}
	return depth
}

// claimed returns the files that applications have taken over, by their paths as problems show them.
func (p *pass) claimed() map[string]bool {
	paths := map[string]bool{}
	for _, e := range p.allExpansions() {
		for _, name := range e.taken {
			paths[name] = true
		}
	}
	delete(paths, path.Join(p.prefix, source.ClusterFile))
	return paths
}

// allExpansions is like sortedExpansions, but includes that of the Compose files.
func (p *pass) allExpansions() []*expansion { return append(p.sortedExpansions(), p.projects) }

// newIndex returns the objects that are declared, as far as is known.
func (p *pass) newIndex() *index {
	x := &index{unseal: p.secretOf}
	claimed := p.claimed()
	for i, m := range p.files {
		if name := path.Join(p.prefix, p.listing.Files[i].Path); m != nil && !claimed[name] {
			x.add(m, decode.Located{Path: name})
		}
	}
	for _, unit := range p.roots {
		if !claimed[unit.root] {
			x.add(unit.Manifest, decode.Located{})
		}
	}
	for _, m := range p.charts {
		x.add(m, decode.Located{})
	}
	for _, e := range p.sortedExpansions() {
		for app, m := range e.manifests {
			x.add(m, decode.Located{Application: app})
		}
	}
	if p.decryption == nil { // the second pass keeps those of the first
		p.definitions = p.definitions.next(x.crds, p.scope.Cluster)
	}
	x.definitions = p.definitions
	return x
}

// sortOut returns the expansions that stay for now, and the objects to expand next.
func (p *pass) sortOut(x *index) (next map[source.ID]*expansion, stale []indexed) {
	next = map[source.ID]*expansion{}
	var releases []indexed
	for _, d := range x.declared {
		id := d.SourceID()
		if p.expanderOf(id) == nil || x.find(id) != d || p.isUnexpanded(id, d.Located) {
			continue
		}
		d.Application = ownerOf(id, d.Application)
		isValid := func(e *expansion) bool {
			return e != nil && e.from.isSame(d) && e.from.Application == d.Application && e.lookups.holdIn(x)
		}
		if e := p.expansions[id]; e != nil {
			next[id] = e
		}
		switch {
		case isValid(next[id]):
		case isValid(p.reusable[id]):
			next[id] = p.reusable[id]
		case id.Kind == "HelmRelease":
			releases = append(releases, d)
		default:
			stale = append(stale, d)
		}
	}
	p.keepFailedRoots(next)
	if len(stale) == 0 && maps.Equal(next, p.expansions) { // charts come last, when their values are final
		stale = releases
	}
	slices.SortFunc(stale, func(a, b indexed) int { return a.SourceID().Compare(b.SourceID()) })
	return next, stale
}

// keepFailedRoots keeps the failed expansions that have taken over their own file. Nothing declares their objects any
// more, but their problems must be reported.
func (p *pass) keepFailedRoots(next map[source.ID]*expansion) {
	for id, e := range p.expansions {
		isOwnFile := func(file Entry) bool {
			return slices.Contains(e.object.MadeOf, p.scope.Repository.DisplayPath(file.Path))
		}
		if next[id] == nil && e.object.Owner == nil && e.hasFailed() && slices.ContainsFunc(e.used, isOwnFile) {
			next[id] = e
		}
	}
}

// ownerOf returns the application that declares an object, or nil if the object itself has led to that application.
func ownerOf(id source.ID, declaredBy *source.Application) *source.Application {
	for app := declaredBy; app != nil; app = app.Object.Owner {
		if app.Object.ID == id {
			return nil
		}
	}
	return declaredBy
}

func (p *pass) expanderOf(id source.ID) source.Expander {
	for _, expander := range p.expanders {
		if expander.Expands(id.Group, id.Kind) {
			return expander
		}
	}
	return nil
}

// checkLimits returns a problem if the expansion does not end, or yields too much.
func (p *pass) checkLimits(round int, next map[source.ID]*expansion, stale []indexed) (object.Problem, bool) {
	count := 0
	for _, e := range next {
		count += len(e.applications)
	}
	for _, d := range stale {
		if next[d.SourceID()] == nil {
			count++
		}
	}
	at := source.Place{Path: path.Join(".", p.prefix)}
	if len(stale) > 0 {
		at = stale[0].SourceObject().Place("metadata.name")
	}
	const text = "the tree has more than %d applications, or they refer to each other more than %d levels deep"
	problem := at.Problem(object.CodeLimitExceeded, text, limits.Applications, limits.Rounds)
	return problem, round > limits.Rounds || count > limits.Applications
}

// expand expands one object, and renders its applications.
func (p *pass) expand(ctx context.Context, x *index, d indexed) *expansion {
	e := &expansion{from: d, object: d.SourceObject(), lookups: newLookups(x, p.credentials)}
	scope := p.scope
	scope.Index, scope.Repository = e.lookups, scope.Repository.Fork()
	scope.APIVersions, scope.IgnoresBranch = e.lookups.apiVersions, p.deferrer.ignoresBranch(d.Located)
	defer func() {
		if reason := recover(); reason != nil {
			e.applications = nil
			e.problems = []object.Problem{e.object.Problem(object.CodeInternalError, "", source.BugMessage, reason)}
		}
		e.used = scope.Repository.Used()
		// A tenant could otherwise remove the objects that restrict it, by using their files as data.
		if e.object.Owner.Trusts(e.object.ID) {
			for _, file := range e.used {
				e.taken = append(e.taken, scope.Repository.DisplayPath(file.Path))
			}
		}
	}()
	ctx = chargedAt(ctx, e.object.Place("metadata.name"))
	declared, err := metered(ctx, func(ctx context.Context) ([]*source.Application, error) {
		return p.expanderOf(e.object.ID).Expand(ctx, &scope, e.object)
	})
	if err != nil {
		app := &source.Application{ID: e.object.ID, Object: e.object}
		e.problems, e.err = splitError(err)
		app.Skipped = skip.Application(app, scope.Cluster)
		if app.Skipped != nil && e.err == nil {
			e.problems, e.applications = nil, []*builtApplication{{Application: app}}
		}
		return e
	}
	for _, app := range declared {
		app.Skipped = skip.Application(app, scope.Cluster)
		built := &builtApplication{Application: app}
		e.applications = append(e.applications, built)
		if e.err == nil {
			built.problems, e.err = splitError(p.build(ctx, e.lookups, built))
		}
	}
	return e
}

// build renders the units of an application, unless it is skipped. l may be nil if it has no chart.
func (p *pass) build(ctx context.Context, l *lookups, app *builtApplication) error {
	if app.Skipped != nil {
		return nil
	}
	if err := p.renderApplication(ctx, l, app); err != nil {
		return err
	}
	var hidden, keys strings.Builder
	for _, unit := range app.units {
		app.Releases = append(app.Releases, unit.Releases...)
		app.NeedsKey = app.NeedsKey || unit.NeedsKey != nil
		hidden.WriteString(unit.Hidden)
		keys.WriteString(unit.key)
	}
	refuseRecursion(ctx, app.Application)
	if hidden.Len() > 0 {
		app.Digest = encrypted.Digest(hidden.String()) + ":" + encrypted.Digest(keys.String())
	}
	return nil
}

// splitError returns the problems that err holds, or else err.
func splitError(err error) ([]object.Problem, error) {
	if problems, ok := errors.AsType[source.Problems](err); ok {
		return problems, nil
	}
	return nil, err
}
