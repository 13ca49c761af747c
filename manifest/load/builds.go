package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/resolve"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/state"
)

// Contexts describes the files of each ImageBuild, by its namespace/name.
type Contexts map[string]buildcontext.Summary

// buildInputs implements manifest.BuildInputs for one load.
type buildInputs struct {
	scope    *source.Scope
	cache    *buildcontext.Cache
	deferrer *deferrer
	secrets  func() map[decode.Identity][]*decode.Declaration // with placeholders

	uploaded Contexts
	found    Contexts
	selected map[string]buildcontext.Summary // by the fields that choose the files
}

// newBuildInputs takes the tree of the first pass.
func (p *pass) newBuildInputs(t manifest.Decoded, uploaded Contexts) *buildInputs {
	secrets := func() map[decode.Identity][]*decode.Declaration {
		byID := map[decode.Identity][]*decode.Declaration{}
		for _, located := range resolve.Declarations(t) {
			d := located.Declaration
			if d.Converted() != nil {
				d = d.Converted()
			}
			if d.ID.Kind == "Secret" {
				byID[d.ID] = append(byID[d.ID], d)
			}
		}
		return byID
	}
	return &buildInputs{
		scope:    &p.scope,
		cache:    &p.contexts,
		deferrer: p.deferrer,
		secrets:  sync.OnceValue(secrets),
		uploaded: uploaded,
		found:    Contexts{},
		selected: map[string]buildcontext.Summary{},
	}
}

// Context implements manifest.BuildInputs.
func (b *buildInputs) Context(ctx context.Context, d decode.Located) (buildcontext.Summary, string, error) {
	spec := &d.Object.(*object.ImageBuild).Spec
	at := d.FieldPlace("spec.context")
	if !b.mayRead(d, spec.Context) {
		const text = "crosses the boundary of a submodule in spec.follow: build only from files of the same repository"
		problem := d.FieldProblem(object.CodeAdmissionDenied, "spec.context", text)
		return buildcontext.Summary{}, "", source.Problems{problem}
	}
	root, err := openContext(ctx, b.scope, spec.Context, at)
	if err != nil {
		return buildcontext.Summary{}, "", err
	}
	key := fmt.Sprintf("%q %q %q %q %q", spec.Context, spec.Dockerfile, spec.DockerfileInline, spec.Target, spec.Args)
	summary, isKnown := b.uploaded[d.ID.String()]
	if !isKnown {
		summary, isKnown = b.selected[key]
	}
	if !isKnown {
		summary, err = b.summarize(chargedAt(ctx, at), root, spec)
		if err != nil {
			return summary, "", err
		}
		b.selected[key] = summary
	}
	b.found[d.ID.String()] = summary
	return summary, root.version, nil
}

func (b *buildInputs) mayRead(d decode.Located, dir string) bool {
	return submoduleOf(b.scope, dir) == cmp.Or(d.Application, &source.Application{}).Submodule
}

// submoduleOf returns the followed submodule that has the context of a build, or "".
func submoduleOf(scope *source.Scope, dir string) string {
	if buildcontext.IsRemote(dir) {
		return ""
	}
	return scope.Followed.Owner(path.Clean(dir))
}

func (b *buildInputs) summarize(
	ctx context.Context, root contextRoot, spec *object.ImageBuildSpec,
) (buildcontext.Summary, error) {
	selection, err := metered(ctx, func(ctx context.Context) (*buildcontext.Selection, error) {
		return buildcontext.Select(ctx, root.repository, root.dir, spec, b.cache)
	})
	if mistake, ok := errors.AsType[*buildcontext.Error](err); ok {
		return buildcontext.Summary{Mistake: mistake}, nil
	}
	if err != nil {
		return buildcontext.Summary{}, err
	}
	return selection.Summary, nil
}

// contextRoot is where the files of a build are.
type contextRoot struct {
	repository *source.Repository
	dir        string
	version    string // of another repository
}

// openContext fetches the repository of a context, unless it is the loaded one. The error may be source.Problems.
func openContext(ctx context.Context, scope *source.Scope, name string, at source.Place) (contextRoot, error) {
	if submodule := submoduleOf(scope, name); submodule != "" {
		return contextRoot{repository: scope.Repository.Only(submodule), dir: name}, nil
	}
	if !buildcontext.IsRemote(name) {
		return contextRoot{repository: scope.Repository, dir: name}, nil
	}
	url, ref, dir := buildcontext.ParseRemote(name)
	content, err := scope.Fetch(ctx, remote.Request{Ref: remote.Ref{Type: remote.Git, URL: url, Revision: ref}}, at)
	if err != nil {
		return contextRoot{}, err
	}
	return contextRoot{source.NewRepository(content.Tree(), scope.Dirs), dir, content.Version}, nil
}

// Ciphertext implements manifest.BuildInputs.
func (b *buildInputs) Ciphertext(secret decode.Identity, key string) string {
	var digests []string
	for _, d := range b.secrets()[secret] {
		digests = append(digests, d.Generated[key])
		for _, field := range d.Encrypted {
			if slices.Equal(field.Path, []string{"data", key}) {
				digests = append(digests, field.Digest)
			}
		}
	}
	slices.Sort(digests)
	return strings.Join(slices.Compact(digests), "")
}

// KeepsPulling implements manifest.BuildInputs.
func (b *buildInputs) KeepsPulling(workload decode.Located) bool {
	return workload.IsFromCompose() && b.deferrer.usesRule(workload, upgrade.Builds)
}

// Active implements manifest.BuildInputs.
func (b *buildInputs) Active() []*object.ImageBuild { return b.deferrer.ActiveBuilds }

// BuildFiles returns the files that a build reads from a tree, which is given as for Load.
func (l *Loader) BuildFiles(
	ctx context.Context, tree Tree, spec *object.ImageBuildSpec,
) (*buildcontext.Selection, error) {
	scope, _, err := l.open(ctx, tree)
	if err != nil {
		return nil, err
	}
	root, err := openContext(ctx, &scope, spec.Context, source.StartOf("."))
	if err != nil {
		return nil, err
	}
	return buildcontext.Select(ctx, root.repository, root.dir, spec, &l.contexts)
}

// WriteBuildContext writes the archive of a resolved ImageBuild. It writes nothing unless the tree has the files that
// the image is named after. since is that of Selection.WriteArchive.
func (l *Loader) WriteBuildContext(
	ctx context.Context, w io.Writer, since string, tree Tree, spec *object.ImageBuildSpec,
) error {
	files, err := l.BuildFiles(ctx, tree, spec)
	if err != nil {
		return fmt.Errorf("find the files of image %s: %w", spec.Image, err)
	}
	if files.BuildContext != spec.Resolved.Context {
		return fmt.Errorf("the commit has other files than those that image %s is named after", spec.Image)
	}
	return files.WriteArchive(ctx, w, since, time.Now())
}

// Build returns one of the set's ImageBuilds, or nil.
func (s *Set) Build(key state.Key) *object.ImageBuild {
	for _, o := range s.Objects {
		if build, ok := o.Object.(*object.ImageBuild); ok && state.KeyOf(build) == key {
			return build
		}
	}
	return nil
}

// BuildIn is an ImageBuild, and the tree that it was loaded from.
type BuildIn struct {
	Tree  Tree
	Build *object.ImageBuild
}

// ChangedBuildFiles returns the paths of the files in which two builds differ, or nil if a tree lacks them.
func (l *Loader) ChangedBuildFiles(ctx context.Context, before, after BuildIn) []string {
	old, err := l.BuildFiles(ctx, before.Tree, &before.Build.Spec)
	if err != nil || old.Digest != before.Build.Spec.Resolved.Context.Digest {
		return nil
	}
	current, err := l.BuildFiles(ctx, after.Tree, &after.Build.Spec)
	if err != nil {
		return nil
	}
	return buildcontext.ChangedFiles(old, current)
}
