package load

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"runtime"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/argo"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose"
	"github.com/mainstay-cluster/mainstay/manifest/source/flux"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// pass renders and decodes one tree. Load takes one pass, with placeholders. LoadDecrypted may add a second one.
type pass struct {
	*Loader
	prefix    string
	input     Tree         // with its submodules; only in the first pass
	scope     source.Scope // each expansion gets a copy, with its own Index and Repository
	expanders []source.Expander
	deferrer  *deferrer
	// credentials returns the data of a Secret for signing in to a remote host.
	credentials func(context.Context, indexed) map[string][]byte
	slots       chan struct{} // holds a value for each unit that is being rendered
	rendered    sync.Map      // this pass's manifests by cache key, including those with problems

	listing      *source.Listing
	cluster      decode.Located     // the declaration of scope.Cluster; only in the first pass
	files        []*decode.Manifest // for each of listing.Files
	rootUnits    []source.Unit      // the kustomizations below --path
	roots        []renderedUnit
	rootLookups  *lookups           // what rootUnits depend on
	definitions  definitions        // those of the current round
	middlewares  []string           // see index
	charts       []*decode.Manifest // see implicitCharts
	expansions   map[source.ID]*expansion
	composeFiles []string // the main files of projects
	projects     *expansion
	problems     []object.Problem

	// Only in the second pass:
	decryption *decryption
	reusable   map[source.ID]*expansion // the expansions of the first pass that involve no secret
}

func (l *Loader) newPass(prefix string, scope source.Scope) *pass {
	return &pass{
		Loader: l,
		prefix: prefix,
		scope:  scope,
		expanders: []source.Expander{
			flux.Source{Kustomize: &l.kustomize, Helm: &l.kustomize.Helm},
			argo.Source{Kustomize: &l.kustomize, Helm: &l.kustomize.Helm, Templates: &l.templates},
		},
		projects:    &expansion{},
		credentials: plainCredentials,
		slots:       make(chan struct{}, runtime.GOMAXPROCS(0)),
	}
}

// plainCredentials returns the data of a Secret, unless it is encrypted.
func plainCredentials(_ context.Context, d indexed) map[string][]byte {
	if secret, ok := d.Object.(*corev1.Secret); ok && !d.HasPlaceholders() {
		return secret.Data
	}
	return nil
}

// read renders and decodes a tree with placeholders. It may decrypt credentials if d is not nil.
func (l *Loader) read(ctx context.Context, tree Tree, options Options, d *decryption) (*pass, error) {
	scope, tree, err := l.open(ctx, tree)
	if err != nil {
		return nil, err
	}
	p, repository := l.newPass(tree.Prefix(), scope), scope.Repository
	p.input = tree
	p.deferrer = newDeferrer(options)
	if d != nil {
		p.credentials = d.credentials
	}
	if p.listing, err = source.Walk(ctx, tree, &l.dirs); err != nil {
		return nil, err
	}
	if err := p.listing.TakeCharts(ctx, repository); err != nil {
		return nil, err
	}
	if err := p.readSettings(ctx, tree); err != nil {
		return nil, err
	}
	p.scope.OwnURLs = slices.Concat(p.scope.Cluster.RepositoryURLs, l.OwnURLs)
	if l.Server != nil && l.Server.Repository != "" {
		p.scope.OwnURLs = append(p.scope.OwnURLs, l.Server.Repository)
	}
	p.scope.Branch, p.scope.LocalBranch = options.Branch, l.LocalBranch
	p.scope.EnabledService, p.scope.Preview = options.EnabledService, options.Preview
	p.scope.Omitted = options.Omitted
	p.resetRootLookups()
	if p.rootUnits, err = l.kustomize.Units(ctx, &p.scope, p.listing); err != nil {
		return nil, err
	}
	listedProjects := p.scope.Cluster.Compose
	if l.Part { // their files are in the rest of the repository
		listedProjects, p.scope.Followed = nil, nil
	}
	if p.composeFiles, err = compose.Find(ctx, repository, p.listing, listedProjects); err != nil {
		return nil, err
	}
	if p.composeFiles, err = compose.AddFollowed(ctx, &p.scope, p.composeFiles); err != nil {
		return nil, err
	}
	if p.roots, err = p.renderUnits(ctx, source.ID{}, p.rootUnits); err != nil {
		return nil, err
	}
	inputBytes := countInputs(repository, p.listing, p.roots)
	if p.files, err = l.decodeFiles(ctx, tree, p.listing.Files, inputBytes); err != nil {
		return nil, err
	}
	if p.charts, err = p.implicitCharts(ctx); err != nil {
		return nil, err
	}
	return p, p.expandAll(ctx)
}

// open returns the scope for reading a tree, and the tree with its submodules.
func (l *Loader) open(ctx context.Context, tree Tree) (source.Scope, Tree, error) {
	locked := filetree.Locked(tree)
	scope := source.Scope{Dirs: &l.dirs, Program: l.Program}
	scope.Remotes = remote.NewResolver(tree, locked, l.Fetcher, &l.remotes)
	tree = scope.Remotes.WithSubmodules(locked, l.ownURL())
	repository := source.NewRepository(tree, &l.dirs)
	settings, err := source.ReadFollowSettings(ctx, repository)
	scope.Remotes.Follow(settings.Follow)
	scope.Repository, scope.Followed = repository.Without(settings.Follow), settings.Follow
	return scope, tree, err
}

// Repository returns all files of a tree's repository, also those of its submodules.
func (l *Loader) Repository(ctx context.Context, tree Tree) (*source.Repository, error) {
	scope, _, err := l.open(ctx, tree)
	return scope.Repository.Without(nil), err
}

// ownURL returns the address that the relative addresses of submodules refer to, or "".
func (l *Loader) ownURL() string {
	if l.Server != nil && l.Server.Repository != "" {
		return l.Server.Repository
	}
	return cmp.Or(l.OwnURLs...)
}

// resetRootLookups lets the kustomizations below --path see the current definitions, and no other objects.
func (p *pass) resetRootLookups() {
	p.rootLookups = newLookups(&index{definitions: p.definitions}, p.credentials)
	p.scope.Index, p.scope.APIVersions = p.rootLookups, p.rootLookups.apiVersions
}

// renderRootsAgain renders the kustomizations below --path with the current scope and definitions.
func (p *pass) renderRootsAgain(ctx context.Context) (err error) {
	p.resetRootLookups()
	listing := *p.listing
	listing.Files, listing.Skipped = nil, nil
	if p.rootUnits, err = p.kustomize.Units(ctx, &p.scope, &listing); err == nil {
		p.roots, err = p.renderUnits(ctx, source.ID{}, p.rootUnits)
	}
	return err
}

// readSettings reads the Cluster in mainstay.yaml. Its problems are reported later, with those of other files.
func (p *pass) readSettings(ctx context.Context, tree Tree) error {
	i := slices.IndexFunc(p.listing.Files, func(e Entry) bool { return e.Path == source.ClusterFile })
	if i < 0 {
		return nil
	}
	manifests, err := new(Loader).decodeFiles(ctx, tree, p.listing.Files[i:i+1], 0)
	if err != nil {
		return err
	}
	declared := manifests[0].Locate(nil, decode.Located{Path: path.Join(p.prefix, source.ClusterFile)})
	for d, cluster := range manifest.OfType[*object.Cluster](declared) {
		p.cluster, p.scope.Cluster = d, cluster.Spec
		p.scope.ComposeEntries = map[int]yamltree.Position{}
		for i := range cluster.Spec.Compose {
			p.scope.ComposeEntries[i] = d.FieldPlace(fmt.Sprintf("spec.compose[%d]", i)).Position
		}
		break
	}
	return nil
}

// tree returns the result of the pass.
func (p *pass) tree() manifest.Decoded {
	listing := *p.listing
	listing.Problems = slices.Concat(listing.Problems, p.problems)
	listing.Incomplete = listing.Incomplete || len(p.problems) > 0
	t := manifest.Decoded{Prefix: p.prefix, Listing: &listing, Waive: p.deferrer.waive}
	claimed := p.claimed()
	listing.Files = nil
	for i, file := range p.listing.Files {
		if !claimed[path.Join(p.prefix, file.Path)] {
			listing.Files, t.Files = append(listing.Files, file), append(t.Files, p.files[i])
		}
	}
	for i, unit := range p.roots {
		if !claimed[unit.root] {
			charts := kustomize.Charts(p.rootUnits[i])
			t.Rendered = append(t.Rendered, manifest.Rendered{Manifest: unit.Manifest, Charts: charts})
		}
	}
	for _, e := range p.allExpansions() {
		e.addTo(&t)
	}
	slices.SortFunc(t.Applications, func(a, b *source.Application) int { return a.ID.Compare(b.ID) })
	p.listInputs(&listing)
	return t
}

// addTo adds the applications of an expansion to a tree.
func (e *expansion) addTo(t *manifest.Decoded) {
	add := func(app *source.Application, m *decode.Manifest) {
		t.Rendered = append(t.Rendered, manifest.Rendered{Manifest: m, Application: app})
	}
	if len(e.notes) > 0 {
		add(nil, decode.Noted(e.notes...))
	}
	if len(e.problems) > 0 { // it counts as an application that cannot run
		app := &source.Application{ID: e.object.ID, Object: e.object}
		t.Applications = append(t.Applications, app)
		add(app, decode.Failed(e.problems...))
	}
	for _, app := range e.applications {
		t.Applications = append(t.Applications, app.Application)
		switch {
		case app.Skipped != nil:
			add(app.Application, decode.Noted(source.NoteOf(*app.Skipped)))
		case len(app.problems) > 0:
			add(app.Application, decode.Failed(app.problems...))
		}
		if app.Skipped == nil && len(app.Notes) > 0 {
			add(app.Application, decode.Noted(app.Notes...))
		}
		if app.Skipped == nil && len(app.Problems) > 0 {
			add(app.Application, &decode.Manifest{Output: source.Output{Problems: app.Problems}})
		}
		if app.Digest != "" {
			const text = "has values that are encrypted as a whole, so `lint` and `plan` render the chart without " +
				"them: for exact plans, give each encrypted value its own key, a targetPath and literal: true"
			add(app.Application, decode.Noted(source.NoteOf(app.Object.Problem(object.CodeSkipped, "", text))))
		}
		for _, unit := range app.units {
			add(app.Application, unit.Manifest)
		}
	}
}

// listInputs sets the Inputs and UnusedCharts of a listing.
func (p *pass) listInputs(listing *source.Listing) {
	inputs := map[string]Entry{}
	used := slices.Concat(listing.Inputs, listing.Linked, p.scope.Repository.Used())
	for _, e := range p.allExpansions() {
		used = append(used, e.used...)
	}
	for _, file := range used {
		inputs[file.Path] = file
	}
	listing.Inputs = slices.SortedFunc(maps.Values(inputs), Entry.Compare)
	listing.UnusedCharts = slices.DeleteFunc(slices.Clone(listing.Charts), func(chart Entry) bool {
		_, isUsed := inputs[cmp.Or(chart.Target, path.Join(p.scope.Repository.Subdir(), chart.Path))]
		return isUsed
	})
}
