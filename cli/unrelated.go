package cli

import (
	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/object"
)

// currentCommit returns the HEAD of the local repository, or the zero hash if there is none.
func currentCommit() plumbing.Hash {
	repo, err := openRepository()
	if err != nil {
		return plumbing.ZeroHash
	}
	head, err := repo.Head()
	if err != nil {
		return plumbing.ZeroHash
	}
	return head.Hash()
}

// unrelated returns inForce if that revision and commit have no common ancestor, else "". They count as related if the
// local repository lacks either of them or part of their history.
func unrelated(commit plumbing.Hash, inForce string, revisions []*object.Revision) string {
	repo, err := openRepository()
	if err != nil || !isWhole(repo) {
		return ""
	}
	ours, err := repo.CommitObject(commit)
	if err != nil {
		return ""
	}
	for _, r := range revisions {
		if r.Name != inForce {
			continue
		}
		theirs, err := repo.CommitObject(plumbing.NewHash(r.Spec.Commit))
		if err != nil {
			return ""
		}
		if common, err := ours.MergeBase(theirs); err == nil && len(common) == 0 {
			return inForce
		}
	}
	return ""
}
