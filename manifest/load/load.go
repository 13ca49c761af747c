// Package load turns a tree of manifests into validated objects, or into a list of all problems. It reads a commit from
// the object database without checking it out, a directory, or an upload. Invalid content
// always yields problems, never an error; an error means that the tree could not be read. Start at Loader.Load.
// DESIGN.md describes the packages below this one.
package load

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/addon/sealed"
	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/manifest/celrules"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/inventory"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/resolve"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/argo"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// Set is what one tree declares. Everything in it is shared with later loads and must not be modified.
type Set struct {
	Objects []Object        // all objects, sorted by kind (built-in, then custom), namespace and name
	Cluster *object.Cluster // the Cluster in mainstay.yaml, with defaults; nil if the tree has none
	// Inventories are stored together with Objects. There is one for each application.
	Inventories []inventory.Declared
	Files       int // how many manifests were read
	// Notes are hints that do not reject the tree, such as skipped files that look like manifests, or parameters that
	// have no effect. They are set even if there are problems.
	Notes []object.Problem
	// Sources are the files that kustomizations and Compose projects use, in the repository that Tree.Whole returns.
	// Like Notes, they are set even if there are problems.
	Sources []Entry
	// Tree is the loaded tree, in which submodules are directories. It is nil if there are problems in reading it.
	Tree Tree
	// Inputs are the remote inputs. They are also set if there are problems.
	Inputs []remote.Input
	// Deferrals are those that still apply: see Options. They are also set if there are problems.
	Deferrals []upgrade.Deferral
	// Contexts let a server plan the tree without the files of its builds: see Options.
	Contexts Contexts
	// Survey is nil unless Loader.Survey is set. It is also set if there are problems.
	Survey *survey.Survey
}

// Loader loads trees and caches the manifests that it has decoded, so that only changed files are decoded for the next
// commit. The zero value is ready to use. It is safe for concurrent use.
type Loader struct {
	// Program is the executable for child processes; see ServeChild. If Program is "", large kustomizations are built
	// in this process and cannot be interrupted. CEL rules and kustomizations with deprecated fields always get a child
	// process. If Program is "", that child runs the current executable.
	Program string
	// Part indicates that the loaded trees contain only some of the repository's files. References to undeclared
	// objects are then not reported, because the missing files may declare them.
	Part bool
	// Survey asks for Set.Survey.
	Survey bool
	// Server holds the settings of the server that loads the trees. It is nil in a client, which does not know them.
	Server *Server
	// OwnURLs are the addresses that a client takes for Server.Repository.
	OwnURLs []string
	// LocalBranch is the branch that a client takes for the one that the cluster follows; see Options.Branch.
	LocalBranch string
	// Minimum holds the policies that apply in addition to those of a tree. It may be nil.
	Minimum *policy.Minimum
	// Fetcher gets the remote inputs that are not locked. If it is nil, they are problems.
	Fetcher remote.Fetcher
	// Recorded must be set if the trees are made of recorded declarations, which hold decrypted values.
	Recorded policy.RecordedFunc

	budget                    limits.Budget // overrides the default in tests
	ruleTime                  time.Duration // overrides celrules.MaxTime in tests
	cache                     manifestCache
	policyResults             policy.Cache
	dirs                      filetree.DirCache
	contexts                  buildcontext.Cache
	kustomize                 kustomize.Source
	compose                   compose.Source
	remotes                   remote.Cache
	templates                 argo.Templates
	plaintexts                atomic.Pointer[plaintextCache]
	opener                    sealed.Opener
	parsed, reused, decrypted atomic.Int64
}

// Server holds the settings of a server that a commit cannot change.
type Server struct {
	Key *agekey.Key // nil if the server has no key
	// Repository is the address of the repository that the server follows. It counts like spec.repositoryURLs.
	Repository string
	UIHost     string // the host name under which routers serve the web UI, or ""
	// WebhookHost is the host name under which routers serve the Git host's webhook, or "".
	WebhookHost string
	// NoPreviews says why the server runs no previews, or is "".
	NoPreviews string
}

// Stats counts what a Loader has done since it was created.
type Stats struct {
	Parsed    int64 // files decoded
	Reused    int64 // files found in the cache
	Decrypted int64 // SOPS files decrypted
	Unsealed  int64 // attempts to open a value of a SealedSecret with a key
}

// Stats returns the counts so far.
func (l *Loader) Stats() Stats {
	return Stats{
		Parsed:    l.parsed.Load(),
		Reused:    l.reused.Load(),
		Decrypted: l.decrypted.Load(),
		Unsealed:  l.opener.Attempts(),
	}
}

// HasManifests reports whether Load would find any manifest in tree, or a problem with a file name. It does not read
// the manifests.
func HasManifests(ctx context.Context, tree Tree) (bool, error) {
	listing, err := source.Walk(ctx, tree, new(filetree.DirCache))
	if err != nil {
		return false, err
	}
	return len(listing.Files)+len(listing.Kustomizations)+len(listing.Problems) > 0, nil
}

// Inputs returns the files of tree that Load depends on, apart from Set.Sources: plain manifests, Compose files,
// kustomizations and ignore files. A tree of these files and the Sources loads with the same result as the whole tree.
func Inputs(ctx context.Context, tree Tree) ([]Entry, error) {
	var l Loader
	listing, err := source.Walk(ctx, tree, &l.dirs)
	if err != nil {
		return nil, err
	}
	repository := source.NewRepository(tree, &l.dirs)
	if err := listing.TakeCharts(ctx, repository); err != nil {
		return nil, err
	}
	if err := l.kustomize.DropKustomized(ctx, repository, listing); err != nil {
		return nil, err
	}
	files := slices.Concat(listing.Files, listing.Kustomizations, listing.Charts, listing.IgnoreFiles)
	return slices.DeleteFunc(files, func(e Entry) bool { return e.Target != "" }), nil // those are among the Sources
}

// Load reads all of tree. An error means that the tree could not be read, so nothing is known about its content.
// Problems mean that the tree was read and must be rejected. The list of problems is complete, and sorted by path, line
// and column. After an error or problems, only the Notes and Sources of Set are valid. A tree without any object is a
// problem, too; a repository that is meant to be empty has to declare a Cluster in mainstay.yaml.
//
// Load never decrypts. Objects have placeholders instead of encrypted values.
func (l *Loader) Load(ctx context.Context, tree Tree) (Set, []object.Problem, error) {
	return l.LoadWith(ctx, tree, Options{})
}

// load is LoadWith without the budget.
func (l *Loader) load(ctx context.Context, tree Tree, options Options) (set Set, problems []object.Problem, err error) {
	var d *decryption
	if options.Decrypt {
		d = l.newDecryption()
	}
	defer l.kustomize.Helm.Close()
	p, err := l.read(ctx, tree, options, d)
	if err != nil {
		return Set{}, nil, err
	}
	t := p.tree()
	l.cache.trim(slices.Concat(p.files, t.Manifests())) // only p has the files that applications have claimed
	builds := p.newBuildInputs(t, options.Contexts)
	t.Builds = builds
	defer func() {
		set.Tree, set.Contexts = p.input, builds.found
		set.Inputs, set.Deferrals = p.scope.Remotes.Inputs(), p.deferrer.deferrals(set.Objects)
	}()
	p.deferrer.match(t)
	if err := p.requireKey(ctx, tree, t); err != nil {
		return Set{}, nil, err
	}
	files := encryptedFiles(t)
	t.Listing.Problems = append(t.Listing.Problems, foreignFiles(files)...)
	if l.Server != nil || d != nil {
		t.Listing.Problems = append(t.Listing.Problems, missingKeys(files, cmp.Or(l.Server, &Server{}).Key)...)
	}
	if d == nil || resolve.HasProblems(t) {
		return l.finish(ctx, t)
	}
	return d.finish(ctx, tree, p, t)
}

// finish checks a tree, and returns the results of Load.
func (l *Loader) finish(ctx context.Context, t manifest.Decoded) (Set, []object.Problem, error) {
	result, err := l.compile(ctx, t)
	if err != nil {
		return Set{}, nil, err
	}
	result.publish()
	return setOf(t, result), result.Problems, nil
}

// setOf returns the Set of a checked tree. It sorts result.Objects in place.
func setOf(t manifest.Decoded, result *result) Set {
	set := Set{Notes: append(t.Listing.Notes(t.Prefix), result.Notes...), Sources: t.Listing.Inputs}
	set.Survey = result.survey
	if len(result.Problems) > 0 {
		return set
	}
	all := result.Objects
	set.Inventories = result.resolved.Inventories
	set.Files = len(t.Listing.Files) + len(t.Listing.Inputs)
	set.Objects = make([]Object, len(all))
	slices.SortFunc(all, func(a, b decode.Located) int {
		switch {
		case a.Rank != b.Rank:
			return cmp.Compare(a.Rank, b.Rank)
		case a.ID.Kind != b.ID.Kind: // all custom kinds have the same rank
			return strings.Compare(a.ID.Kind, b.ID.Kind)
		case a.ID.Namespace != b.ID.Namespace:
			return strings.Compare(a.ID.Namespace, b.ID.Namespace)
		}
		return strings.Compare(a.ID.Name, b.ID.Name)
	})
	for i, d := range all {
		set.Objects[i] = d.AsObject()
		if c, ok := d.Object.(*object.Cluster); ok {
			set.Cluster = c
		}
	}
	return set
}

// ServeChild runs the requested job and exits if this process is a Loader's child process. Otherwise it returns
// immediately. A binary that loads manifests must call it first in main, and so must tests that load CEL expressions
// or kustomizations with deprecated fields.
func ServeChild() {
	child.Serve(map[string]child.Job{
		library.Job:  library.Serve,
		celrules.Job: celrules.Serve,
		policy.Job:   policy.Serve,
	})
}
