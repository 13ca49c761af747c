package preview

import (
	"cmp"
	"context"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/gitsync/submodules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// readInput reads the tree to plan, and adds what the cluster runs of its other repositories. It sets t.submodule.
func (o *planOptions) readInput(
	ctx context.Context, arg string, readTree treeReader, t *planTarget,
) (in planInput, err error) {
	clone := "."
	if worktree.IsDirectory(arg) {
		clone = arg
		worktree.UseLoginOf(o.Fetcher, clone)
	}
	if t.submodule, err = commits.ChooseSubmodule(clone, o.submodule, &t.cluster.Status); err != nil {
		return in, err
	}
	dir := worktree.CleanDir(cmp.Or(o.Path, t.status().Path))
	in, err = readTree(dir)
	in.fetcher = o.Fetcher
	if err != nil {
		return in, err
	}
	if !worktree.IsDirectory(arg) {
		in = in.withMerge(ctx, t, dir)
	}
	if t.submodule != "" {
		in.title += ", as " + t.submodule
	}
	in.tree, err = in.withOtherRepositories(ctx, t, in.tree)
	return in, err
}

func (in planInput) running(t *planTarget) commits.Running {
	active := cmp.Or(t.active(), &object.Revision{})
	return commits.Running{Status: &t.cluster.Status, Spec: active.Spec, Dir: in.root, Fetcher: in.fetcher}
}

// withOtherRepositories completes a tree of the planned repository.
func (in planInput) withOtherRepositories(ctx context.Context, t *planTarget, tree load.Tree) (load.Tree, error) {
	running := in.running(t)
	if len(running.Spec.Pins) == 0 {
		return tree, nil
	}
	declared, err := submodules.Read(ctx, tree) // a followed repository declares none
	if err != nil {
		return nil, err
	}
	for _, pin := range declared.Pins {
		before, status := running.Spec.Pin(pin.Name()), t.cluster.Status.Of(pin.Name())
		name := object.RevisionName(pin.Name(), status.Head)
		head := t.revision(func(r *object.Revision) bool { return r.Name == name })
		hasOtherBranch := !slices.Contains([]string{"", ".", before.Branch}, pin.Branch)
		if hasOtherBranch || submodules.MovesToRefused(before, pin, head) {
			running.Spec.Pins = running.Spec.Moved(pin.Name(), pin.Gitlink).Pins
		}
	}
	return running.With(ctx, t.submodule, tree)
}

// treeOf returns the files that the cluster would have with a commit of the planned repository.
func (in planInput) treeOf(ctx context.Context, t *planTarget, commit, dir string) (load.Tree, error) {
	tree, err := load.Git(in.repo.Storer, plumbing.NewHash(commit), dir)
	if err != nil {
		return nil, err
	}
	return in.withOtherRepositories(ctx, t, tree)
}

// objectsOf returns what treeOf declares, or nil if that cannot be read or is invalid.
func (in planInput) objectsOf(ctx context.Context, t *planTarget, commit, dir string) []load.Object {
	tree, err := in.treeOf(ctx, t, commit, dir)
	if err != nil {
		return nil
	}
	status := &t.cluster.Status
	loader := load.Loader{Fetcher: in.fetcher, OwnURLs: []string{status.Repo}, LocalBranch: status.Branch}
	set, _, _ := loader.LoadWith(ctx, tree, load.Lenient())
	return set.Objects
}
