package worktree

import (
	"context"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// submoduleCommit returns the commit that `git add` would record for a submodule, or "" if it has none.
func (n *nextCommit) submoduleCommit(name string) string {
	if c, err := n.openSubmodule(name); err == nil {
		if head, err := c.Head(); err == nil {
			return head.Hash().String()
		}
	}
	if tracked := n.index.entries[name]; tracked != nil {
		return tracked.Hash.String()
	}
	return ""
}

func (n *nextCommit) openSubmodule(name string) (*clone, error) {
	if !hasGitDir(n.file(name)) { // it is not checked out, so OpenClone would find the repository around it
		return nil, git.ErrRepositoryNotExists
	}
	return OpenClone(n.file(name))
}

// Checkout implements remote.Checkouts.
func (t *commitSubtree) Checkout(ctx context.Context, name, commit string) (remote.Download, error) {
	c, err := t.commit.openSubmodule(name)
	if err != nil {
		return remote.Download{}, err
	}
	return fetch.Archive(ctx, remote.Ref{Type: remote.Git}, c.Storer, plumbing.NewHash(commit))
}

// Worktree implements remote.Checkouts.
func (t *commitSubtree) Worktree(name string) load.Tree {
	c, err := t.commit.openSubmodule(name)
	if err != nil {
		return nil
	}
	next, err := newNextCommit(c)
	if err != nil {
		return nil
	}
	return &commitSubtree{commit: next}
}

// SubmodulesOf returns the followed submodules that the clone in dir may stand for. Of several, it prefers the one of
// the current branch. It returns none in a clone of the cluster's repository.
func SubmodulesOf(dir string, status *object.ClusterStatus) (names []string) {
	clone, err := OpenClone(dir)
	if err != nil {
		return nil
	}
	branch := CurrentBranch(dir)
	isOwn := HasAddress(clone.Repository, status.Repo)
	for _, f := range status.Followed {
		switch {
		case !HasAddress(clone.Repository, f.Repo) && !HasCommit(clone.Repository, f.Head):
		case f.Branch == branch:
			return []string{f.Name}
		case !isOwn:
			names = append(names, f.Name)
		}
	}
	return names
}
