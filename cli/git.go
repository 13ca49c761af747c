package cli

import (
	"errors"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
)

// openRepository opens the Git repository that contains the current directory.
func openRepository() (*git.Repository, error) {
	repo, err := openClone(".")
	if errors.Is(err, git.ErrRepositoryNotExists) {
		return nil, explain(err, "the current directory is not in a Git repository")
	}
	if err != nil {
		return nil, fmt.Errorf("open the local Git repository: %w", err)
	}
	return repo.Repository, nil
}

// resolveCommit returns the commit that text names in repo. It returns plumbing.ErrReferenceNotFound if there is no
// such commit.
func resolveCommit(repo *git.Repository, text string) (plumbing.Hash, error) {
	hash, err := repo.ResolveRevision(plumbing.Revision(text))
	if errors.Is(err, plumbing.ErrReferenceNotFound) || errors.Is(err, io.EOF) { // EOF: HEAD~N is past the root
		return plumbing.ZeroHash, explain(plumbing.ErrReferenceNotFound, "%q is not a commit in the local repository",
			text)
	}
	if err != nil {
		return plumbing.ZeroHash, fmt.Errorf("%q is not a commit in the local repository: %w", text, err)
	}
	return *hash, nil
}

// headCommit returns the commit at HEAD. The error is plumbing.ErrReferenceNotFound if there is none yet.
func headCommit(repo *git.Repository) (*gitobject.Commit, error) {
	head, err := repo.Head()
	if err != nil {
		return nil, err
	}
	return repo.CommitObject(head.Hash())
}

// localCommit returns the local repository, and the commit that ref names in it. The commit is nil if either is
// missing.
func localCommit(ref string) (*git.Repository, *gitobject.Commit) {
	repo, err := openRepository()
	if err != nil {
		return nil, nil
	}
	hash, err := resolveCommit(repo, ref)
	if err != nil {
		return nil, nil
	}
	commit, _ := repo.CommitObject(hash) // nil if it cannot be read
	return repo, commit
}

// hasDiverged reports whether head is definitely not an ancestor of a commit, so that moving the branch from head to
// the commit requires a force push. It returns false if the local history is incomplete. hash may be abbreviated.
func hasDiverged(hash, head string) bool {
	repo, commit := localCommit(hash)
	if commit == nil || commit.Hash.String() == head {
		return false
	}
	if shallow, err := repo.Storer.Shallow(); err != nil || len(shallow) > 0 {
		return false
	}
	tip, err := repo.CommitObject(plumbing.NewHash(head))
	if err != nil {
		return errors.Is(err, plumbing.ErrObjectNotFound)
	}
	isAncestor, err := tip.IsAncestor(commit)
	return err == nil && !isAncestor
}

// isAncestorOfHead reports whether the branch has already moved past a commit. It returns false if the local repository
// lacks either commit. It also returns false if the local or remote-tracking branch points to the commit: the branch
// was then reset, and the cluster has not seen the reset yet. hash may be abbreviated.
func isAncestorOfHead(hash, head, branch string) bool {
	repo, commit := localCommit(hash)
	if commit == nil || commit.Hash.String() == head {
		return false
	}
	branches := []plumbing.ReferenceName{
		plumbing.NewBranchReferenceName(branch),
		plumbing.NewRemoteReferenceName("origin", branch),
	}
	for _, name := range branches {
		if ref, err := repo.Reference(name, true); err == nil && ref.Hash() == commit.Hash {
			return false
		}
	}
	tip, err := repo.CommitObject(plumbing.NewHash(head))
	if err != nil {
		return false
	}
	isAncestor, err := commit.IsAncestor(tip)
	return err == nil && isAncestor
}

// areUnrelated reports whether two commits have no common ancestor. It returns false if repo lacks the second commit,
// or has an incomplete history.
func areUnrelated(repo *git.Repository, commit *gitobject.Commit, other string) bool {
	theirs, err := repo.CommitObject(plumbing.NewHash(other))
	if err != nil || !hasFullHistory(repo) {
		return false
	}
	common, err := commit.MergeBase(theirs)
	return err == nil && len(common) == 0
}
