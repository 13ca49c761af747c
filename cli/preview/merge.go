package preview

import (
	"context"
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// withMerge replaces the tree of a commit with its merge into the cluster's branch, if both have commits that the other
// lacks. Otherwise the plan would undo the newer commits of that branch. An ancestor stays, to show the way back.
func (in planInput) withMerge(ctx context.Context, t *planTarget, dir string) planInput {
	status := t.status()
	if in.head == nil || status.Head == "" {
		return in
	}
	branch, head := output.OneLine(status.Branch), plumbing.NewHash(status.Head)
	if !worktree.HasCommit(in.repo, status.Head) {
		return in.asBehind(branch, "run `git fetch`")
	}
	base, err := merge.Base(ctx, in.repo.Storer, head, in.head.Hash)
	isUnknown := err != nil // a shallow clone, or an unrelated history, which the plan reports
	isAncestor := in.isCommit && base == in.head.Hash
	switch {
	case isUnknown || isAncestor || base == head:
		return in
	case !in.isCommit:
		return in.asBehind(branch, "merge them, or commit and add `--commit HEAD`")
	}
	merged, err := in.mergedInto(ctx, head, dir)
	if err != nil {
		return in.asBehind(branch, "merge them yourself, because "+output.OneLine(err.Error()))
	}
	merged.title += fmt.Sprintf(", merged into %s at %s", branch, display.ShortCommit(status.Head))
	return merged
}

func (in planInput) mergedInto(ctx context.Context, head plumbing.Hash, dir string) (planInput, error) {
	merged, err := merge.Commits(ctx, in.repo.Storer, head, in.head.Hash)
	if err != nil {
		return in, err
	}
	if len(merged.Conflicts) > 0 {
		return in, fmt.Errorf("there is a conflict in %s", merged.Conflicts[0].Path)
	}
	commit, err := gitobject.GetCommit(merged.Objects, merged.Commit)
	if err != nil {
		return in, err
	}
	planned := *in.head
	planned.TreeHash = commit.TreeHash
	in.head, in.merged = &planned, merged.Objects
	in.tree, err = load.Git(merged.Objects, merged.Commit, dir)
	return in, err
}

// asBehind records that the planned files lack commits of the cluster's branch.
func (in planInput) asBehind(branch, remedy string) planInput {
	in.behind = fmt.Sprintf("these files lack commits of %s, whose changes appear as undone: %s", branch, remedy)
	return in
}
