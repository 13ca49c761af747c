package previews

import (
	"context"
	"errors"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/gitcache"
	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/gitsync/verify"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// repository is one whose pull requests get previews.
type repository struct {
	git   gitsync.Config
	pulls *gitsync.Pulls
	open  forge.PullLister
	head  plumbing.Hash // of its branch, at the last poll

	listed map[int]openPull // at the last poll
}

func (r *repository) close() {
	if r != nil {
		_ = r.pulls.Close() // nothing was written that matters
	}
}

func (r *runner) openRepository(submodule string) (*repository, error) {
	git, known := r.Git.ForPreviews(r.store.View(), submodule), r.repositories[submodule]
	if known != nil && known.git.CacheDir == git.CacheDir {
		known.git = git
		return known, nil
	}
	pulls, err := gitsync.OpenPulls(git)
	if err != nil {
		return nil, err
	}
	known.close()
	opened := &repository{git: git, pulls: pulls}
	for _, p := range r.recordsOf(submodule) {
		opened.open.Last = append(opened.open.Last, forge.Pull{Number: p.Pull})
	}
	r.repositories[submodule] = opened
	return opened, nil
}

// openPull is an open pull request from the repository itself into its followed branch.
type openPull struct {
	branch string
	head   string // "" if the branch was not found

	needsLabel bool // a bot has opened it, and nobody has asked for a preview
	isDeclined bool // a label says that it gets no preview
}

func refOf(branch string) string { return plumbing.NewBranchReferenceName(branch).String() }

// list returns the open pull requests by number. It reads their branches, and not the Git host's own refs, so
// that a commit of a fork cannot be mistaken for one of them.
func (r *repository) list(ctx context.Context, host forge.Forge) (map[int]openPull, error) {
	listed, err := r.open.List(ctx, host, r.git.PollInterval())
	isOther := func(p forge.Pull) bool { return p.Branch == "" || p.Target != r.git.Branch }
	listed = slices.DeleteFunc(slices.Clone(listed), isOther)
	if err != nil || len(listed) == 0 {
		return nil, err
	}
	var refs []string
	for _, p := range listed {
		refs = append(refs, refOf(p.Branch))
	}
	var found []gitsync.Pull
	if r.head, found, err = r.pulls.Poll(ctx, r.git.Branch, refs); err != nil {
		return nil, err
	}
	heads, open := map[string]string{}, map[int]openPull{}
	for _, ref := range found {
		heads[ref.Ref] = ref.Commit.String()
	}
	for _, p := range listed {
		open[p.Number] = openPull{
			branch:     p.Branch,
			head:       heads[refOf(p.Branch)],
			needsLabel: p.IsByBot && !p.AsksForPreview,
			isDeclined: p.DeclinesPreview,
		}
	}
	return open, nil
}

// merge returns the files of a pull request after a merge with base, and its author. The error may be a refusal.
func (r *repository) merge(ctx context.Context, p *object.Preview, base string) (_ load.Tree, author string, _ error) {
	head := plumbing.NewHash(p.Head)
	objects, err := r.pulls.Objects(ctx, r.git.Branch, r.head, gitsync.Pull{Ref: refOf(p.Branch), Commit: head})
	if errors.Is(err, gitcache.ErrTooLarge) {
		return nil, "", refusal("it is too large to fetch")
	}
	if err != nil {
		return nil, "", err
	}
	_, err = r.git.CheckSignature(ctx, objects, head)
	if untrusted, ok := errors.AsType[*verify.UntrustedError](err); ok {
		return nil, "", refusal("the cluster runs only signed commits: " + untrusted.Reason())
	}
	if err != nil {
		return nil, "", err
	}
	merged, err := merge.Commits(ctx, objects, plumbing.NewHash(base), head)
	switch limit, isLimit := errors.AsType[*merge.LimitError](err); {
	case isLimit:
		return nil, "", refusal(limit.Exceeds)
	case errors.Is(err, merge.ErrUnrelated):
		return nil, "", refusal("it has no commit in common with the branch")
	case err != nil:
		return nil, "", err
	case len(merged.Conflicts) > 0:
		return nil, "", refusal("it conflicts with the branch: merge or rebase it")
	}
	commit, err := gitobject.GetCommit(objects, head)
	if err != nil {
		return nil, "", err
	}
	tree, err := load.Git(merged.Objects, merged.Commit, "")
	return tree, display.OneLine(commit.Author.String()), err
}
