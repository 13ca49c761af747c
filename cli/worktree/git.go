package worktree

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/transport"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

// OpenRepository opens the Git repository that contains the current directory.
func OpenRepository() (*git.Repository, error) {
	repo, err := OpenClone(".")
	if errors.Is(err, git.ErrRepositoryNotExists) {
		return nil, command.Explain(err, "the current directory is not in a Git repository")
	}
	if err != nil {
		return nil, fmt.Errorf("open the local Git repository: %w", err)
	}
	return repo.Repository, nil
}

// ResolveCommit returns the commit that text names in repo. It returns plumbing.ErrReferenceNotFound if there is no
// such commit.
func ResolveCommit(repo *git.Repository, text string) (plumbing.Hash, error) {
	hash, err := repo.ResolveRevision(plumbing.Revision(text))
	if errors.Is(err, plumbing.ErrReferenceNotFound) || errors.Is(err, io.EOF) { // EOF: HEAD~N is past the root
		const format = "%q is not a commit in the local repository"
		return plumbing.ZeroHash, command.Explain(plumbing.ErrReferenceNotFound, format, text)
	}
	if err != nil {
		return plumbing.ZeroHash, fmt.Errorf("%q is not a commit in the local repository: %w", text, err)
	}
	return *hash, nil
}

// HeadCommit returns the commit at HEAD. The error is plumbing.ErrReferenceNotFound if there is none yet.
func HeadCommit(repo *git.Repository) (*gitobject.Commit, error) {
	head, err := repo.Head()
	if err != nil {
		return nil, err
	}
	return repo.CommitObject(head.Hash())
}

// LocalCommit returns the local repository, and the commit that ref names in it. The commit is nil if either is
// missing.
func LocalCommit(ref string) (*git.Repository, *gitobject.Commit) {
	repo, err := OpenRepository()
	if err != nil {
		return nil, nil
	}
	hash, err := ResolveCommit(repo, ref)
	if err != nil {
		return nil, nil
	}
	commit, _ := repo.CommitObject(hash) // nil if it cannot be read
	return repo, commit
}

// HasDiverged reports whether head is definitely not an ancestor of a commit, so that moving the branch from head to
// the commit requires a force push. It returns false if the local history is incomplete. hash may be abbreviated.
func HasDiverged(hash, head string) bool {
	repo, commit := LocalCommit(hash)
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

// IsAncestorOfHead reports whether the branch has already moved past a commit. It returns false if the local repository
// lacks either commit. It also returns false if the local or remote-tracking branch points to the commit: the branch
// was then reset, and the cluster has not seen the reset yet. hash may be abbreviated.
func IsAncestorOfHead(hash, head, branch string) bool {
	repo, commit := LocalCommit(hash)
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

// AreUnrelated reports whether two commits have no common ancestor. It returns false if repo lacks the second commit,
// or has an incomplete history.
func AreUnrelated(repo *git.Repository, commit *gitobject.Commit, other string) bool {
	theirs, err := repo.CommitObject(plumbing.NewHash(other))
	if err != nil || !HasFullHistory(repo) {
		return false
	}
	common, err := commit.MergeBase(theirs)
	return err == nil && len(common) == 0
}

func HasCommit(repo *git.Repository, commit string) bool {
	_, err := repo.CommitObject(plumbing.NewHash(commit))
	return err == nil
}

// HasFullHistory reports whether repo itself holds its whole history. A shallow clone does not, nor does a clone that
// uses alternates.
func HasFullHistory(repo *git.Repository) bool {
	shallow, err := repo.Storer.Shallow()
	if err != nil || len(shallow) > 0 {
		return false
	}
	storage, ok := repo.Storer.(readableStorage)
	if !ok {
		return false
	}
	_, err = storage.Filesystem().Stat("objects/info/alternates")
	return err != nil
}

// HasAddress reports whether repo or one of its remotes has the given address.
func HasAddress(repo *git.Repository, address string) bool {
	isWanted := func(other string) bool { return canonicalAddress(other) == canonicalAddress(address) }
	if tree, err := repo.Worktree(); err == nil && isWanted(tree.Filesystem.Root()) {
		return true
	}
	config, err := repo.Config()
	if err != nil {
		return true
	}
	for _, remote := range config.Remotes {
		if slices.ContainsFunc(remote.URLs, isWanted) {
			return true
		}
	}
	return false
}

// canonicalAddress normalizes a repository's address, so that addresses can be
// compared.
func canonicalAddress(address string) string {
	parsed, err := transport.NewEndpoint(address)
	if err != nil {
		return address
	}
	path := parsed.Path
	if parsed.Protocol == "file" {
		if real, err := filepath.EvalSymlinks(path); err == nil {
			path = real
		}
		path = strings.TrimSuffix(filepath.ToSlash(path), "/.git")
	}
	return strings.ToLower(cmp.Or(parsed.Host, "localhost")) + "/" + strings.TrimSuffix(strings.Trim(path, "/"), ".git")
}
