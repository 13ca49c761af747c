package commits

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// AddSubmoduleFlag adds the flag that ChooseSubmodule takes.
func AddSubmoduleFlag(cmd *cobra.Command, name *string) {
	const usage = "`NAME` of the followed submodule that this clone stands for (default: that of the current branch)"
	cmd.Flags().StringVar(name, "submodule", "", usage)
}

// ChooseSubmodule returns the followed submodule that the clone in dir stands for, or "". named may be "".
func ChooseSubmodule(dir, named string, status *object.ClusterStatus) (string, error) {
	if !slices.Contains(status.Submodules(), named) {
		return "", fmt.Errorf("the cluster follows no submodule %s: see `mainstay status`", output.OneLine(named))
	}
	candidates := worktree.SubmodulesOf(dir, status)
	if named == "" && len(candidates) > 1 {
		const text = "the cluster follows this repository as %s: choose one with --submodule"
		return "", fmt.Errorf(text, strings.Join(candidates, " and "))
	}
	return cmp.Or(named, cmp.Or(candidates...)), nil
}

// Running reads the files that a cluster with followed submodules runs. It prefers the user's clones, and otherwise
// fetches with the user's credentials, so it shows nothing that the user could not read anyway (P14).
type Running struct {
	Status  *object.ClusterStatus
	Spec    object.RevisionSpec // of the active revision
	Dir     string              // in a clone of any of the repositories
	Fetcher *fetch.User

	base load.Tree // the files of the cluster's repository, once With has needed them
}

// mount is a remote.Mounts.
func (r Running) mount(ctx context.Context, submodule string) (load.Tree, error) {
	pin := r.Spec.Pin(path.Base(submodule))
	switch pin.Commit {
	case "":
		return nil, nil
	case object.NoCommit:
		return remote.MissingProject, nil
	}
	return r.open(ctx, pin, "")
}

// With returns all files. own takes the place of one repository.
func (r *Running) With(ctx context.Context, submodule string, own load.Tree) (_ load.Tree, err error) {
	if submodule == "" {
		return remote.WithMounts(own, r.mount), nil
	}
	if r.base == nil {
		r.base, err = r.open(ctx, r.pin(""), r.Status.Path)
	}
	if err != nil {
		const text = "read the cluster's repository, which has this application's settings: %w\n" +
			"Use an account that can read it, or run this command in the submodule's directory of an up-to-date clone"
		return nil, fmt.Errorf(text, err)
	}
	whole, _ := own.Whole()
	return r.Replace(r.base, submodule, whole), nil
}

// Replace returns a result of With with other files for the submodule.
func (r Running) Replace(tree load.Tree, submodule string, own load.Tree) load.Tree {
	return remote.WithMounts(tree, func(ctx context.Context, name string) (load.Tree, error) {
		if path.Base(name) == submodule {
			return own, nil
		}
		return r.mount(ctx, name)
	})
}

// pin returns the running commit of a followed submodule, or for "" of the cluster's repository.
func (r Running) pin(submodule string) object.Pin {
	if submodule == "" {
		return object.Pin{Repo: r.Status.Repo, Commit: r.Spec.BaseCommit()}
	}
	return r.Spec.Pin(submodule)
}

// cloneWith returns a clone in or around Dir that has a commit, or nil.
func (r Running) cloneWith(pin object.Pin) *git.Repository {
	root, _ := worktree.WorktreeRoot(r.Dir) // there may be no clone
	outer, _ := worktree.WorktreeRoot(filepath.Dir(root))
	for _, nearby := range []string{root, filepath.Join(root, pin.Path), filepath.Join(outer, pin.Path)} {
		if clone, err := worktree.OpenClone(nearby); err == nil && worktree.HasCommit(clone.Repository, pin.Commit) {
			return clone.Repository
		}
	}
	return nil
}

func (r Running) open(ctx context.Context, pin object.Pin, dir string) (load.Tree, error) {
	hash := plumbing.NewHash(pin.Commit)
	if clone := r.cloneWith(pin); clone != nil {
		return load.Git(clone.Storer, hash, dir)
	}
	if filepath.IsAbs(pin.Repo) {
		repo, err := git.PlainOpen(pin.Repo)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", output.OneLine(pin.Repo), err)
		}
		return load.Git(repo.Storer, hash, dir)
	}
	tree, err := remote.FetchCommit(ctx, r.Fetcher, r.addressOf(pin.Repo), pin.Commit)
	if err != nil {
		return nil, err
	}
	return filetree.Below(ctx, tree, worktree.CleanDir(dir))
}

// addressOf uses the protocol of the clone's remote for a repository on the same host. The servers' may be another.
func (r Running) addressOf(repo string) string {
	origin := cmp.Or(worktree.RemoteURLs(r.Dir)...)
	from, to := remote.ParseURL(origin), remote.ParseURL(repo)
	if from == nil || to == nil || from.Hostname() != to.Hostname() {
		return repo
	}
	address, _ := remote.ResolveRelative(origin, strings.Repeat("../", strings.Count(from.Path, "/"))+to.Path)
	return address
}

// use makes the Reader read the commits of a followed submodule, or for "" those of the cluster's repository.
func (r *Reader) use(clone *git.Repository, submodule string) {
	status := r.running.Status
	r.Repo, r.submodule, r.dir = clone, submodule, worktree.CleanDir(status.Of(submodule).Path)
	r.loader.OwnURLs, r.loader.LocalBranch = append(r.loader.OwnURLs, status.Repo), status.Branch
}

func (r *Reader) workingProject() string { return cmp.Or(r.submodule, lookup.WorkingProject()) }

// moveToOwner turns to the running commit of the repository that declares an object, if that is not the Reader's.
// isChosen means that the user has named the commit.
func (r *Reader) moveToOwner(
	ctx context.Context, commit *gitobject.Commit, ref lookup.Ref, isChosen bool,
) (*gitobject.Commit, error) {
	if len(r.running.Spec.Pins) == 0 {
		return commit, nil
	}
	declared, _ := r.Objects(ctx, commit) // the command reports an invalid commit, or skips it
	o := FindObject(declared, ref)
	if o == nil || o.Application.Repository() == r.submodule {
		return commit, nil
	}
	owner := o.Application.Repository()
	pin := r.running.pin(owner)
	clone := r.running.cloneWith(pin)
	if clone == nil || isChosen {
		const text = "%s is declared in another repository: run this command in an up-to-date clone of %s. " +
			"In a submodule's parent, `git submodule update --init --remote` gets one"
		return nil, fmt.Errorf(text, ref.Text(), output.OneLine(pin.Repo))
	}
	r.use(clone, owner)
	return r.Commit(pin.Commit)
}

// File is a file in a commit of a local clone.
type File struct {
	Repo   *git.Repository // nil if there is no clone of its repository
	Commit plumbing.Hash
	Path   string
}

// Locate returns where a loaded file is stored. A followed project also has files in the cluster's repository.
func (r *Reader) Locate(commit *gitobject.Commit, name string) File {
	if r.submodule == "" {
		return File{r.Repo, commit.Hash, name}
	}
	if inside, isOwn := strings.CutPrefix(name, r.running.pin(r.submodule).Path+"/"); isOwn {
		return File{r.Repo, commit.Hash, inside}
	}
	base := r.running.pin("")
	return File{r.running.cloneWith(base), plumbing.NewHash(base.Commit), name}
}
