// Package merge merges a pull request into its target branch in memory, as `git merge` would, and writes nothing to the
// repository. The content of a pull request is untrusted, so all work here is bounded. Start at Commits.
package merge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

// Limits on a merge. They are far above the size of any reviewable change.
const (
	MaxFiles = 5000    // files that the pull request changes in the branch
	MaxBytes = 4 << 20 // the size of these files together

	maxHistory   = 50_000  // commits searched for the merge base
	maxDepth     = 32      // levels of nested directories, as in package load
	maxTreeBytes = 8 << 20 // the size of one Git tree object
	maxTextBytes = 1 << 20 // the size of a file that both sides changed
	maxConflicts = 20      // conflicts that are listed
)

// Result is the result of a merge.
type Result struct {
	Commit    plumbing.Hash              // the merge commit
	Objects   storer.EncodedObjectStorer // the repository's objects, and the objects that the merge created
	Conflicts []Conflict                 // if not empty, the other fields are zero
}

// Conflict is a file that cannot be merged.
type Conflict struct {
	Path   string
	Reason string
}

// LimitError means that a pull request is too large. Exceeds describes the limit.
type LimitError struct{ Exceeds string }

func (e *LimitError) Error() string { return e.Exceeds }

// Commits merges theirs, the head of a pull request, into ours, the head of its target branch. The error is a
// *LimitError if the pull request exceeds a limit.
func Commits(
	ctx context.Context, objects storer.EncodedObjectStorer, ours, theirs plumbing.Hash,
) (merged Result, err error) {
	defer filetree.RecoverCorruption(&err)
	base, err := Base(ctx, objects, ours, theirs)
	if err != nil {
		return Result{}, err
	}
	m := merger{objects: newOverlay(objects)}
	var trees []plumbing.Hash
	for _, hash := range []plumbing.Hash{base, ours, theirs} {
		c, err := object.GetCommit(objects, hash)
		if err != nil {
			return Result{}, fmt.Errorf("read commit %s: %w", hash, err)
		}
		trees = append(trees, c.TreeHash)
	}
	roots := versions[plumbing.Hash]{trees[0], trees[1], trees[2]}
	root, err := m.mergeTrees(ctx, "", roots)
	if err != nil || len(m.conflicts) > 0 {
		return Result{Conflicts: m.conflicts}, err
	}
	size := sizeCounter{merger: &m}
	if err := size.countDir(ctx, "", roots.ours, root); err != nil {
		return Result{}, err
	}
	commit, err := m.createCommit(root, ours, theirs)
	return Result{Commit: commit, Objects: m.objects}, err
}

// Trees returns the hash of the three-way merge of two trees, or else the conflicts. The error is a *LimitError if a
// file or directory is too large to merge.
func Trees(
	ctx context.Context, objects storer.EncodedObjectStorer, base, ours, theirs plumbing.Hash,
) (merged plumbing.Hash, conflicts []Conflict, err error) {
	defer filetree.RecoverCorruption(&err)
	m := merger{objects: newOverlay(objects)}
	merged, err = m.mergeTrees(ctx, "", versions[plumbing.Hash]{base, ours, theirs})
	return merged, m.conflicts, err
}

// merger is the state of one merge.
type merger struct {
	objects   *overlay
	conflicts []Conflict
}

func (m *merger) addConflict(path, reason string) {
	if len(m.conflicts) < maxConflicts {
		m.conflicts = append(m.conflicts, Conflict{path, reason})
	}
}

// createCommit creates the merge commit. Its author and time do not matter: nobody ever sees it.
func (m *merger) createCommit(root plumbing.Hash, parents ...plumbing.Hash) (plumbing.Hash, error) {
	merged := object.Commit{TreeHash: root, ParentHashes: parents, Message: "merge"}
	merged.Committer.When = time.Unix(0, 0).UTC()
	merged.Author.When = merged.Committer.When
	return m.objects.add(&merged)
}

// ErrUnrelated means that two commits have no history in common.
var ErrUnrelated = errors.New("the pull request and the branch have no commit in common")
