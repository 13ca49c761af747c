package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/object"
)

// cloneOptions are the flags of commands that show what commits declare. These commands read the user's own clone. They
// therefore reveal nothing that the user could not read anyway, and work on commits that no cluster has seen.
type cloneOptions struct {
	connection
	path string // the directory of the manifests; "" for the one that the cluster reads
}

func (o *cloneOptions) addPath(cmd *cobra.Command) {
	const usage = "`DIR` of the repository that holds the manifests (default what the cluster reads)"
	cmd.Flags().StringVar(&o.path, "path", "", usage)
}

// commits reads the objects that commits in the local repository declare.
type commits struct {
	repo      *git.Repository
	dir       string // holds the manifests; "" for the repository's root
	namespace string
	loader    load.Loader
}

// openCommits opens the local repository and resolves ref. An empty ref means the commit that the cluster has in force.
// The cluster is queried only if the commit or the directory was not given.
func (o *cloneOptions) openCommits(ctx context.Context, ref string) (*commits, *gitobject.Commit, error) {
	repo, err := openRepository()
	if errors.Is(err, git.ErrRepositoryNotExists) {
		return nil, nil, fmt.Errorf("%w: run this in a clone of the cluster's repository", err)
	}
	if err != nil {
		return nil, nil, err
	}
	read := &commits{
		repo:      repo,
		dir:       cleanDir(o.path),
		namespace: cmp.Or(o.namespace, metav1.NamespaceDefault),
	}
	if ref != "" { // report a bad ref even if there is no cluster
		if _, err := read.commit(ref); err != nil {
			return nil, nil, err
		}
	}
	c, err := o.open()
	if err == nil {
		read.namespace = c.namespace
	}
	if ref == "" || o.path == "" {
		if err != nil {
			const text = "%s\nWithout a cluster, name the directory of the manifests (--path) and the commit."
			return nil, nil, advice{fmt.Sprintf(text, err), err}
		}
		if ref, err = read.fillFromCluster(ctx, c, ref, o.path); err != nil {
			return nil, nil, err
		}
	}
	at, err := read.commit(ref)
	return read, at, err
}

// fillFromCluster uses the cluster's manifest directory if dir is empty, and its commit in force if ref is empty. It
// returns the ref to read.
func (r *commits) fillFromCluster(ctx context.Context, c *client, ref, dir string) (string, error) {
	cluster, err := clusterOf(ctx, c, nil)
	if err != nil {
		return "", err
	}
	if err := checkRepository(ctx, c, "Run this there."); err != nil {
		return "", err
	}
	if dir == "" {
		r.dir = cleanDir(cluster.Status.Path)
	}
	if ref != "" {
		return ref, nil
	}
	if cluster.Status.Revision == "" {
		return "", no("the cluster has no commit in force yet; `mainstay status` says why")
	}
	revision, err := one[*object.Revision](ctx, c, "", cluster.Status.Revision)
	if err != nil {
		return "", err
	}
	if !hasCommit(r.repo, revision.Spec.Commit) {
		return "", fmt.Errorf("the repository here lacks commit %s, which the cluster has in force: run `git fetch`",
			short(revision.Spec.Commit))
	}
	return revision.Spec.Commit, nil
}

// cleanDir returns a directory of the repository as load.Git takes it: "" for the root.
func cleanDir(dir string) string { return strings.Trim(path.Clean("/"+filepath.ToSlash(dir)), "/") }

// commit returns the commit that ref names.
func (r *commits) commit(ref string) (*gitobject.Commit, error) {
	hash, err := resolve(r.repo, ref)
	if err != nil {
		return nil, err
	}
	found, err := r.repo.CommitObject(hash)
	if err != nil {
		return nil, commitError(hash, err)
	}
	return found, nil
}

// commitError explains why a commit cannot be read, with advice for shallow clones.
func commitError(hash plumbing.Hash, err error) error {
	if errors.Is(err, plumbing.ErrObjectNotFound) {
		text := "the repository here has no commit %s, or not all of it: " +
			"run `git fetch`, and `git fetch --unshallow` in a shallow clone"
		return advice{fmt.Sprintf(text, short(hash.String())), err}
	}
	return fmt.Errorf("read commit %s: %w", short(hash.String()), err)
}

// declaredBy returns what a commit declares. A commit with problems declares nothing: a cluster would reject it.
func (r *commits) declaredBy(ctx context.Context, c *gitobject.Commit) (load.Set, []object.Problem, error) {
	tree, err := load.Git(r.repo.Storer, c.Hash, r.dir)
	if err != nil {
		return load.Set{}, nil, err
	}
	return r.loader.Load(ctx, tree)
}

// objects returns the objects that a commit declares. It fails if a cluster would reject the commit.
func (r *commits) objects(ctx context.Context, c *gitobject.Commit) ([]load.Object, error) {
	set, problems, err := r.declaredBy(ctx, c)
	if errors.Is(err, load.ErrNoPath) {
		text := "commit %s has no directory %q; --path names the one with the manifests"
		return nil, advice{fmt.Sprintf(text, short(c.Hash.String()), r.dir), err}
	}
	if err != nil {
		return nil, err
	}
	if len(problems) > 0 {
		return nil, fmt.Errorf("commit %s declares nothing, because a cluster would reject it for %s, first:\n%s",
			short(c.Hash.String()), plural(len(problems), "problem"), problemLine(problems[0]))
	}
	return set.Objects, nil
}

// find returns the object that ref names, or nil if there is none.
func find(objects []load.Object, ref objectRef) *load.Object {
	for _, o := range objects {
		if o.Kind.GroupKind() == ref.kind.GroupKind() && o.Object.GetName() == ref.name &&
			o.Object.GetNamespace() == ref.namespace {
			return &o // a copy, so that the slice can be garbage collected
		}
	}
	return nil
}

// refTo resolves KIND/NAME to an objectRef. A namespaced kind gets r.namespace.
func (r *commits) refTo(t target) objectRef {
	ref := objectRef{kind: t.kind, name: t.names[0]}
	if t.kind.Namespaced {
		ref.namespace = r.namespace
	}
	return ref
}

// text names the object in messages.
func (r objectRef) text() string {
	name := r.kind.Singular() + "/" + r.name
	if r.namespace == "" {
		return name
	}
	return name + " in namespace " + r.namespace
}
