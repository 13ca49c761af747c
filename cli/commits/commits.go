// Package commits reads, compares and prints the objects that commits in the user's clone declare. Start at Options.
package commits

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// Options are the flags of commands that show what commits declare. These commands read the user's own clone. They
// therefore reveal nothing that the user could not read anyway, and work on commits that no cluster has seen.
type Options struct {
	client.Connection
	Path    string // the directory of the manifests; "" for the cluster's own --path
	Fetcher *fetch.User
}

// AddCloneFlags adds --kubeconfig, --path and --offline.
func (o *Options) AddCloneFlags(cmd *cobra.Command) {
	o.AddFlags(cmd)
	o.Fetcher = worktree.AddFetcher(cmd)
	const usage = "`DIRECTORY` in the repository that contains the manifests (default: the cluster's --path)"
	cmd.Flags().StringVar(&o.Path, "path", "", usage)
}

// Reader reads the objects that commits in the local repository declare.
type Reader struct {
	Repo      *git.Repository
	dir       string // the manifest directory; "" for the repository's root
	Namespace string
	fetcher   *fetch.User
	loader    load.Loader
	running   Running // empty unless the cluster was asked for it
	submodule string  // the followed submodule that Repo is a clone of, or ""
}

// NewReader returns a Reader for the manifests in a directory of repo.
func NewReader(repo *git.Repository, dir string, fetcher *fetch.User) *Reader {
	return &Reader{Repo: repo, dir: worktree.CleanDir(dir), fetcher: fetcher}
}

// OpenCommits opens the local repository and resolves ref. An empty ref means the cluster's active commit.
// The cluster is queried only if the commit or the directory was not given.
func (o *Options) OpenCommits(ctx context.Context, ref string) (*Reader, *gitobject.Commit, error) {
	repo, err := worktree.OpenRepository()
	if errors.Is(err, git.ErrRepositoryNotExists) {
		return nil, nil, fmt.Errorf("%w: run this command in a clone of the cluster's repository", err)
	}
	if err != nil {
		return nil, nil, err
	}
	reader := NewReader(repo, o.Path, o.Fetcher)
	reader.Namespace = cmp.Or(composeview.NameOf(o.Namespace), metav1.NamespaceDefault)
	reader.loader.OwnURLs = worktree.RemoteURLs(".")
	reader.loader.LocalBranch = worktree.CurrentBranch(".")
	if ref != "" { // report a bad ref even if there is no cluster
		if _, err := reader.Commit(ref); err != nil {
			return nil, nil, err
		}
	}
	c, err := o.Open()
	if err == nil {
		reader.Namespace = c.Namespace
	}
	if ref == "" || o.Path == "" {
		if err != nil {
			const text = "%s\nTo run without a cluster, specify the commit and the manifest directory (--path)."
			return nil, nil, command.Explain(err, text, err)
		}
		if ref, err = reader.fillFromCluster(ctx, c, ref, o.Path); err != nil {
			return nil, nil, err
		}
	}
	commit, err := reader.Commit(ref)
	return reader, commit, err
}

// fillFromCluster defaults dir to the cluster's manifest directory, and ref to the cluster's active commit. It returns
// the ref to read.
func (r *Reader) fillFromCluster(ctx context.Context, c *client.Client, ref, dir string) (string, error) {
	cluster, err := client.Cluster(ctx, c, nil)
	if err != nil {
		return "", err
	}
	if err := CheckRepository(ctx, c, "Run this command in a clone of that repository."); err != nil {
		return "", err
	}
	if dir == "" {
		r.dir = worktree.CleanDir(cluster.Status.Path)
	}
	if ref != "" && len(cluster.Status.Followed) == 0 {
		return ref, nil
	}
	if cluster.Status.Revision == "" {
		return "", command.Negativef("the cluster has no active commit yet; see `mainstay status`")
	}
	revision, err := client.Get[*object.Revision](ctx, c, "", cluster.Status.Revision)
	if err != nil {
		return "", err
	}
	r.running = Running{Status: &cluster.Status, Spec: revision.Spec, Dir: ".", Fetcher: r.fetcher}
	r.use(r.Repo, cmp.Or(worktree.SubmodulesOf(".", &cluster.Status)...))
	r.dir = worktree.CleanDir(cmp.Or(dir, r.dir))
	active := revision.Spec.CommitOf(r.submodule)
	if ref == "" && active == object.NoCommit {
		return "", fmt.Errorf("the cluster runs no commit of %s: see `mainstay status`", r.submodule)
	}
	if ref == "" && !worktree.HasCommit(r.Repo, active) {
		const text = "the cluster's active commit %s is not in the local repository: run `git fetch`"
		return "", fmt.Errorf(text, display.ShortCommit(active))
	}
	return cmp.Or(ref, active), nil
}

// Commit returns the commit that ref names.
func (r *Reader) Commit(ref string) (*gitobject.Commit, error) {
	hash, err := worktree.ResolveCommit(r.Repo, ref)
	if err != nil {
		return nil, err
	}
	found, err := r.Repo.CommitObject(hash)
	if err != nil {
		return nil, CommitError(hash, err)
	}
	return found, nil
}

// CommitError explains why a commit cannot be read, with advice for shallow clones.
func CommitError(hash plumbing.Hash, err error) error {
	if errors.Is(err, plumbing.ErrObjectNotFound) {
		const text = "commit %s is missing or incomplete in the local repository: run `git fetch`, " +
			"or `git fetch --unshallow` in a shallow clone"
		return command.Explain(err, text, display.ShortCommit(hash.String()))
	}
	return fmt.Errorf("read commit %s: %w", display.ShortCommit(hash.String()), err)
}

// Load returns the objects that a commit declares. A commit with problems declares no objects, because a cluster would
// reject it. Policies do not count, since they may be newer than the commit.
func (r *Reader) Load(ctx context.Context, c *gitobject.Commit) (load.Set, []object.Problem, error) {
	tree, err := load.Git(r.Repo.Storer, c.Hash, r.dir)
	if err == nil && len(r.running.Spec.Pins) > 0 {
		tree, err = r.running.With(ctx, r.submodule, tree)
	}
	if err != nil {
		return load.Set{}, nil, err
	}
	return r.loader.LoadWith(ctx, remote.WithFetcher(tree, r.fetcher), load.Lenient())
}

// Objects returns the objects that a commit declares. It fails if a cluster would reject the commit.
func (r *Reader) Objects(ctx context.Context, c *gitobject.Commit) ([]load.Object, error) {
	set, problems, err := r.Load(ctx, c)
	if errors.Is(err, load.ErrNoPath) {
		const text = "commit %s has no directory %q; specify the manifest directory with --path"
		return nil, command.Explain(err, text, display.ShortCommit(c.Hash.String()), r.dir)
	}
	if err != nil {
		return nil, err
	}
	if len(problems) > 0 {
		return nil, fmt.Errorf("commit %s is invalid: a cluster would reject it with %s, starting with:\n%s",
			display.ShortCommit(c.Hash.String()), display.Plural(len(problems), "problem"), problems[0].Text())
	}
	return set.Objects, nil
}

// FindObject returns the object that ref names, or nil if there is none.
func FindObject(objects []load.Object, ref lookup.Ref) *load.Object {
	for _, o := range objects {
		if o.Kind.GroupKind() == ref.Kind.GroupKind() && o.Object.GetName() == ref.Name &&
			o.Object.GetNamespace() == ref.Namespace {
			return &o // a copy, so that the slice can be garbage collected
		}
	}
	return nil
}

// OpenObject is like OpenCommits, and also resolves a name as lookup.Find does.
// The Reader and the commit are of the repository that declares the object.
func (o *Options) OpenObject(ctx context.Context, name, at string) (*Reader, *gitobject.Commit, lookup.Ref, error) {
	r, commit, ref, err := o.resolveObject(ctx, name, at)
	if err != nil {
		return nil, nil, ref, err
	}
	commit, err = r.moveToOwner(ctx, commit, ref, at != "")
	return r, commit, ref, err
}

func (o *Options) resolveObject(
	ctx context.Context, name, at string,
) (r *Reader, commit *gitobject.Commit, ref lookup.Ref, err error) {
	t, notAnObject := lookup.WithCustomKinds(lookup.ParseKindName, name, o.DeclaredKinds(ctx, at))
	_, isName := lookup.ParseServiceName(name)
	if notAnObject != nil && !strings.Contains(name, "/") {
		notAnObject = fmt.Errorf("%w, or a name that the current clone declares", notAnObject)
	}
	r, commit, err = o.OpenCommits(ctx, at)
	if err != nil || notAnObject != nil && !isName {
		return nil, nil, ref, cmp.Or(notAnObject, err)
	}
	declared, err := r.Objects(ctx, commit)
	namespace := r.Namespace
	if namespace == metav1.NamespaceDefault && o.Namespace == "" {
		namespace = ""
	}
	var m lookup.Match
	var ambiguous error
	if notAnObject == nil {
		m, ambiguous = t.Find(ObjectsOf(declared), namespace)
	} else {
		m, ambiguous = lookup.Find(ObjectsOf(declared), name, namespace, r.workingProject)
	}
	switch {
	case m.Object != nil:
		return r, commit, m.OrProject().Ref(), nil
	case err != nil || ambiguous != nil:
		return nil, nil, ref, cmp.Or(err, ambiguous)
	}
	if pod, ok := o.findPod(ctx, name); ok { // the caller's error then names the Pod's owner
		return r, commit, pod, nil
	}
	if notAnObject == nil { // an earlier commit may declare it
		return r, commit, t.Ref(r.Namespace, t.Names[0]), nil
	}
	return nil, nil, ref, notAnObject
}

// findPod looks for a Pod in the cluster, if that responds.
func (o *Options) findPod(ctx context.Context, name string) (lookup.Ref, bool) {
	ctx, cancel := context.WithTimeout(client.WithOptionalReads(ctx), clusterTimeout)
	defer cancel()
	c, err := o.Open()
	if err != nil {
		return lookup.Ref{}, false
	}
	m, _ := lookup.Resolve(ctx, c, strings.TrimPrefix(name, "pod/")) // it has no object after an error
	if _, isPod := m.Object.(*corev1.Pod); !isPod {
		return lookup.Ref{}, false
	}
	return m.Ref(), true
}

func ObjectsOf(declared []load.Object) (objects []object.Object) {
	for i := range declared {
		objects = append(objects, declared[i].Object)
	}
	return objects
}

// CommitTitle returns the abbreviated hash and the subject of a commit.
func CommitTitle(commit *gitobject.Commit) string {
	subject, _, _ := strings.Cut(commit.Message, "\n")
	return display.ShortCommit(commit.Hash.String()) + " " + output.Quoted(subject)
}

// DeclaredKinds returns a function that reads the custom kinds of a commit. An empty ref means the active commit.
func (o *Options) DeclaredKinds(ctx context.Context, ref string) func() ([]object.Kind, error) {
	return func() (kinds []object.Kind, err error) {
		reader, commit, err := o.OpenCommits(ctx, ref)
		if err != nil {
			return nil, err
		}
		objects, err := reader.Objects(ctx, commit)
		for _, declared := range objects {
			if definition, ok := declared.Object.(*object.Definition); ok {
				kinds = append(kinds, object.CustomKinds(definition)...)
			}
		}
		return kinds, err
	}
}

// UndeclaredError returns the error for an object that a commit does not declare. If the object has a declared owner,
// such as a Pod's Deployment, the error names that owner.
func (o *Options) UndeclaredError(ctx context.Context, ref lookup.Ref, commit string) error {
	text := fmt.Sprintf("commit %s does not declare %s", commit, ref.Text())
	c, err := o.Open()
	if err != nil {
		return command.Negativef("%s", text)
	}
	source, err := lookup.OriginOf(ctx, c, ref)
	if err != nil || source == nil || len(source.Chain) < 2 {
		return command.Negativef("%s", text)
	}
	declared := source.Chain[len(source.Chain)-1]
	owner := strings.ToLower(declared.Kind) + "/" + declared.Name
	if source.Latest == "" || source.Commit == "" {
		return command.Negativef("%s: it is owned by %s", text, owner)
	}
	return command.Negativef("%s: it is owned by %s, as of commit %s: blame that object with --commit %[3]s",
		text, owner, display.ShortCommit(source.Commit))
}

// maxSources is how many Sources are read to collect commits. Each Source names the commit that last changed its
// object, so Sources give a sample of the repository's whole history.
const maxSources = "500"

// CheckRepository fails if the local Git repository is definitely not the cluster's repository. That is the case if it
// has none of the commits that the cluster knows, and no remote with the cluster's repository URL. When in doubt, as
// with forks and shallow clones, CheckRepository returns nil. hint is appended to the error.
func CheckRepository(ctx context.Context, c *client.Client, hint string) error {
	repo, err := worktree.OpenRepository()
	if err != nil || !worktree.HasFullHistory(repo) {
		return nil
	}
	cluster, err := client.Cluster(ctx, c, nil)
	if err != nil || cluster.Status.Repo == "" || worktree.HasAddress(repo, cluster.Status.Repo) {
		return nil // if the request fails, the command's own requests explain why
	}
	if worktree.HasCommit(repo, cluster.Status.Head) || len(worktree.SubmodulesOf(".", &cluster.Status)) > 0 {
		return nil
	}
	known, err := knownCommits(ctx, c)
	isLocal := func(commit string) bool { return worktree.HasCommit(repo, commit) }
	if err != nil || len(known) == 0 || slices.ContainsFunc(known, isLocal) {
		return nil
	}
	return fmt.Errorf("the local Git repository is not the one that the cluster syncs, %s: "+
		"they have no commit in common\n%s", output.OneLine(cluster.Status.Repo), hint)
}

// knownCommits returns the commits that the cluster knows: the commit of each Revision, and the commits that last
// changed the declared objects.
func knownCommits(ctx context.Context, c *client.Client) (known []string, err error) {
	revisions, _, err := client.List[*object.Revision](ctx, c, "", nil)
	if err != nil {
		return nil, err
	}
	for _, r := range revisions {
		known = append(known, r.Spec.Commit)
	}
	sources, _, err := client.List[*object.Source](ctx, c, "", url.Values{"limit": {maxSources}})
	for _, s := range sources {
		known = append(known, s.Spec.Commit)
	}
	return known, err
}
