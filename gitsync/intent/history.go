package intent

import (
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
)

// History returns the commits that are reachable from tips, but not from old.
type History func(old plumbing.Hash, tips ...plumbing.Hash) ([]*gitobject.Commit, error)

// LocalHistory returns the History of a database. It skips a tip that is missing there, or too far from old.
func LocalHistory(ctx context.Context, objects storer.EncodedObjectStorer) History {
	return func(old plumbing.Hash, tips ...plumbing.Hash) (all []*gitobject.Commit, _ error) {
		for _, tip := range tips {
			added, _ := merge.AddedCommits(ctx, objects, old, tip)
			all = append(all, added...)
		}
		return all, context.Cause(ctx)
	}
}

// isOnOtherBranch reports whether a cluster that follows another branch may have had the commit. If the repository
// does not answer, it may.
func (c *Commit) isOnOtherBranch(own string) bool {
	if c.Branches == nil {
		return false
	}
	branches, err := c.Branches()
	delete(branches, own)
	tips := slices.Collect(maps.Values(branches))
	if err != nil || slices.Contains(tips, c.Hash) {
		return true
	}
	if len(tips) == 0 {
		return false
	}
	later, err := c.History(c.Hash, tips...)
	isChild := func(other *gitobject.Commit) bool { return slices.Contains(other.ParentHashes, c.Hash) }
	return err != nil || slices.ContainsFunc(later, isChild)
}

// revertLine matches what git revert writes.
var revertLine = regexp.MustCompile(`(?m)^This reverts commit ([0-9a-f]{7,40})\b`)

// readReverts finds what the commit takes back. Unlike a request to delete data, a request to keep it counts in every
// commit since the active one.
func (r *reader) readReverts(active *object.Revision) {
	if r.restoresFilesBefore(active) {
		r.RevertsActive = len(plan.DeletedVolumes(r.Message)) == 0
		r.Reverted = append(r.Reverted, active.Spec.Commit)
	}
	if !CountsIn(r.target.Submodule, trailer.Mention{Key: trailer.KeepVolume}) {
		r.Reverted = nil // a revert cancels deletions, too
		return
	}
	for _, message := range r.messagesSince(plumbing.NewHash(active.Spec.Commit)) {
		for _, match := range revertLine.FindAllStringSubmatch(message, -1) {
			r.Reverted = append(r.Reverted, match[1])
		}
		r.Keeps = append(r.Keeps, OwnValues(trailer.KeepVolume, message, r.target.Cluster)...)
	}
}

// OwnValues returns the values of the trailers with a key whose scope matches a cluster, without that scope.
func OwnValues(key, message string, cluster trailer.Scope) (values []string) {
	for _, text := range trailer.Values(key, message) {
		if value, scope := trailer.CutScope(text); scope.Matches(cluster) {
			values = append(values, value)
		}
	}
	return values
}

func (r *reader) messagesSince(active plumbing.Hash) []string {
	messages := []string{r.commit.Message}
	head, err := gitobject.GetCommit(r.commit.Objects, r.commit.Hash)
	if err != nil || r.target.HasNothingToKeep || slices.Equal(head.ParentHashes, []plumbing.Hash{active}) {
		return messages
	}
	commits, _ := r.commit.History(active, head.Hash) // without the history, the head's message still counts
	for _, c := range commits {
		if c.Hash != head.Hash {
			messages = append(messages, c.Message)
		}
	}
	return messages
}

// restoresFilesBefore reports whether the commit has the files of the active commit's parent, or of the revision that
// was active before. Nothing reverts an empty commit.
func (r *reader) restoresFilesBefore(active *object.Revision) bool {
	tree := r.commit.Tree
	commit, err := gitobject.GetCommit(r.commit.Objects, plumbing.NewHash(active.Spec.Commit))
	if active.Spec.Tree == tree.String() || err == nil && commit.TreeHash == tree {
		return false
	}
	if previous := r.target.revisionBefore(active); previous != nil && previous.Spec.Tree == tree.String() {
		return true
	}
	if err != nil {
		return false
	}
	parent, err := commit.Parent(0)
	return err == nil && parent.TreeHash == tree
}

func (t *Target) revisionBefore(active *object.Revision) (previous *object.Revision) {
	for _, rev := range t.Revisions {
		wasActive := rev.Spec.Sequence < active.Spec.Sequence && !rev.IsRejectedOrHeld() && !rev.Status.RolledBack
		if wasActive && (previous == nil || rev.Spec.Sequence > previous.Spec.Sequence) {
			previous = rev
		}
	}
	return previous
}
