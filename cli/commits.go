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

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// cloneOptions are the flags of commands that show what commits declare. These commands read the user's own clone. They
// therefore reveal nothing that the user could not read anyway, and work on commits that no cluster has seen.
type cloneOptions struct {
	connection
	path    string // the directory of the manifests; "" for the cluster's own --path
	fetcher *fetch.User
}

// addCloneFlags adds --kubeconfig, --path and --offline.
func (o *cloneOptions) addCloneFlags(cmd *cobra.Command) {
	o.addFlags(cmd)
	o.fetcher = addFetcher(cmd)
	const usage = "`DIRECTORY` in the repository that contains the manifests (default: the cluster's --path)"
	cmd.Flags().StringVar(&o.path, "path", "", usage)
}

// commitReader reads the objects that commits in the local repository declare.
type commitReader struct {
	repo      *git.Repository
	dir       string // the manifest directory; "" for the repository's root
	namespace string
	fetcher   *fetch.User
	loader    load.Loader
}

// newCommitReader returns a commitReader for the manifests in a directory of repo.
func newCommitReader(repo *git.Repository, dir string, fetcher *fetch.User) *commitReader {
	return &commitReader{repo: repo, dir: cleanDir(dir), fetcher: fetcher}
}

// openCommits opens the local repository and resolves ref. An empty ref means the cluster's active commit.
// The cluster is queried only if the commit or the directory was not given.
func (o *cloneOptions) openCommits(ctx context.Context, ref string) (*commitReader, *gitobject.Commit, error) {
	repo, err := openRepository()
	if errors.Is(err, git.ErrRepositoryNotExists) {
		return nil, nil, fmt.Errorf("%w: run this command in a clone of the cluster's repository", err)
	}
	if err != nil {
		return nil, nil, err
	}
	reader := newCommitReader(repo, o.path, o.fetcher)
	reader.namespace = cmp.Or(composeview.NameOf(o.namespace), metav1.NamespaceDefault)
	reader.loader.OwnURLs = remoteURLs(".")
	if ref != "" { // report a bad ref even if there is no cluster
		if _, err := reader.commit(ref); err != nil {
			return nil, nil, err
		}
	}
	c, err := o.open()
	if err == nil {
		reader.namespace = c.namespace
	}
	if ref == "" || o.path == "" {
		if err != nil {
			const text = "%s\nTo run without a cluster, specify the commit and the manifest directory (--path)."
			return nil, nil, explain(err, text, err)
		}
		if ref, err = reader.fillFromCluster(ctx, c, ref, o.path); err != nil {
			return nil, nil, err
		}
	}
	commit, err := reader.commit(ref)
	return reader, commit, err
}

// fillFromCluster defaults dir to the cluster's manifest directory, and ref to the cluster's active commit. It returns
// the ref to read.
func (r *commitReader) fillFromCluster(ctx context.Context, c *client, ref, dir string) (string, error) {
	cluster, err := clusterOf(ctx, c, nil)
	if err != nil {
		return "", err
	}
	if err := checkRepository(ctx, c, "Run this command in a clone of that repository."); err != nil {
		return "", err
	}
	if dir == "" {
		r.dir = cleanDir(cluster.Status.Path)
	}
	if ref != "" {
		return ref, nil
	}
	if cluster.Status.Revision == "" {
		return "", Negativef("the cluster has no active commit yet; see `mainstay status`")
	}
	revision, err := getObject[*object.Revision](ctx, c, "", cluster.Status.Revision)
	if err != nil {
		return "", err
	}
	if !hasCommit(r.repo, revision.Spec.Commit) {
		return "", fmt.Errorf("the cluster's active commit %s is not in the local repository: run `git fetch`",
			shortCommit(revision.Spec.Commit))
	}
	return revision.Spec.Commit, nil
}

// cleanDir normalizes a repository directory to the form that load.Git expects: "" for the root.
func cleanDir(dir string) string { return strings.Trim(path.Clean("/"+filepath.ToSlash(dir)), "/") }

// commit returns the commit that ref names.
func (r *commitReader) commit(ref string) (*gitobject.Commit, error) {
	hash, err := resolveCommit(r.repo, ref)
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
		const text = "commit %s is missing or incomplete in the local repository: run `git fetch`, " +
			"or `git fetch --unshallow` in a shallow clone"
		return explain(err, text, shortCommit(hash.String()))
	}
	return fmt.Errorf("read commit %s: %w", shortCommit(hash.String()), err)
}

// load returns the objects that a commit declares. A commit with problems declares no objects, because a cluster would
// reject it. Policies do not count, since they may be newer than the commit.
func (r *commitReader) load(ctx context.Context, c *gitobject.Commit) (load.Set, []object.Problem, error) {
	tree, err := load.Git(r.repo.Storer, c.Hash, r.dir)
	if err != nil {
		return load.Set{}, nil, err
	}
	return r.loader.Load(ctx, load.Lenient(remote.WithFetcher(tree, r.fetcher)))
}

// objects returns the objects that a commit declares. It fails if a cluster would reject the commit.
func (r *commitReader) objects(ctx context.Context, c *gitobject.Commit) ([]load.Object, error) {
	set, problems, err := r.load(ctx, c)
	if errors.Is(err, load.ErrNoPath) {
		const text = "commit %s has no directory %q; specify the manifest directory with --path"
		return nil, explain(err, text, shortCommit(c.Hash.String()), r.dir)
	}
	if err != nil {
		return nil, err
	}
	if len(problems) > 0 {
		return nil, fmt.Errorf("commit %s is invalid: a cluster would reject it with %s, starting with:\n%s",
			shortCommit(c.Hash.String()), plural(len(problems), "problem"), problems[0].Text())
	}
	return set.Objects, nil
}

// findObject returns the object that ref names, or nil if there is none.
func findObject(objects []load.Object, ref objectRef) *load.Object {
	for _, o := range objects {
		if o.Kind.GroupKind() == ref.kind.GroupKind() && o.Object.GetName() == ref.name &&
			o.Object.GetNamespace() == ref.namespace {
			return &o // a copy, so that the slice can be garbage collected
		}
	}
	return nil
}

// refTo resolves KIND/NAME to an objectRef. A namespaced kind gets r.namespace.
func (r *commitReader) refTo(t target) objectRef {
	ref := objectRef{kind: t.kind, name: t.names[0]}
	if t.kind.Namespaced {
		ref.namespace = r.namespace
	}
	return ref
}

// text returns the object's name for messages.
func (r objectRef) text() string {
	name := r.kind.Singular() + "/" + r.name
	if r.namespace == "" {
		return name
	}
	return name + " in namespace " + r.namespace
}

// openObject is like openCommits, and also resolves KIND/NAME, or a Compose service, volume or project.
func (o *cloneOptions) openObject(
	ctx context.Context, name, at string,
) (r *commitReader, commit *gitobject.Commit, ref objectRef, err error) {
	t, notAnObject := withCustomKinds(parseKindName, name, o.declaredKinds(ctx, at))
	service, isService := parseServiceName(name)
	if notAnObject != nil && !strings.Contains(name, "/") {
		notAnObject = fmt.Errorf("%w, or a Compose service in the current clone", notAnObject)
	}
	if r, commit, err = o.openCommits(ctx, at); err != nil || notAnObject != nil && !isService {
		return nil, nil, ref, cmp.Or(notAnObject, err)
	}
	if notAnObject == nil {
		return r, commit, r.refTo(t), nil
	}
	declared, err := r.objects(ctx, commit)
	s, ambiguous := service.findIn(objectsOf(declared), r.namespace)
	found := s.workload
	if found == nil && ambiguous == nil {
		found, ambiguous = findVolumeOrProject(objectsOf(declared), name)
	}
	if found == nil {
		return nil, nil, ref, cmp.Or(err, ambiguous, notAnObject)
	}
	return r, commit, objectRef{object.KindOf(found), found.GetNamespace(), found.GetName()}, nil
}

func objectsOf(declared []load.Object) (objects []object.Object) {
	for i := range declared {
		objects = append(objects, declared[i].Object)
	}
	return objects
}
