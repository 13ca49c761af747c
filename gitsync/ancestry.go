package gitsync

import (
	"context"
	"errors"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/gitsync/verify"
	own "github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// ancestry describes how a commit is related to an older one.
type ancestry struct {
	related bool // their histories have a commit in common
	// skipped lists the first-parent commits between the two, newest first. It omits the commits of merged branches.
	skipped []plumbing.Hash
}

// maxSkipped is how many earlier commits of a push get their own commit status, in addition to the head.
const maxSkipped = 20

// compareWithActive compares the history of c with that of the active commit. If the two share no history and
// spec.holdDeletions is enabled, unrelated is the full hash of the active commit. Otherwise it is "". skipped lists the
// earlier commits of the same push that no Revision mentions. If the histories cannot be compared, they count as
// related.
func (l *commitLoader) compareWithActive(ctx context.Context, c commit) (unrelated string, skipped []string) {
	snap := l.store.View()
	revision, ok := tables.RunningRevision(snap, l.submodule)
	if !ok {
		return "", nil
	}
	active := plumbing.NewHash(revision.Spec.Commit)
	if c.hash == active || slices.Contains(c.parents, active) {
		return "", nil
	}
	found, err := l.repository.compareHistory(ctx, c, active)
	if err != nil {
		l.log.Warn("cannot tell whether the commit shares history with the active commit; assuming that it does",
			"commit", shortHash(c.hash), "active", shortHash(active), "err", err)
		return "", nil
	}
	if !found.related {
		if cluster := tables.Cluster(snap); cluster != nil && cluster.HoldsDeletions() {
			unrelated = active.String()
		}
		return unrelated, nil
	}
	known := map[string]bool{}
	for rev := range state.List[*own.Revision](snap, "") {
		known[rev.Spec.Commit] = true
		for _, commit := range rev.SkippedCommits() {
			known[commit] = true
		}
	}
	for _, hash := range found.skipped {
		if !known[hash.String()] {
			skipped = append(skipped, hash.String())
		}
	}
	return "", skipped
}

// firstParents returns the first-parent ancestors of a commit that are among the added commits, newest first.
func firstParents(added []*object.Commit, hash plumbing.Hash) (ancestors []plumbing.Hash) {
	byHash := map[plumbing.Hash]*object.Commit{}
	for _, c := range added {
		byHash[c.Hash] = c
	}
	for c := byHash[hash]; c != nil && len(c.ParentHashes) > 0 && len(ancestors) < maxSkipped; {
		if c = byHash[c.ParentHashes[0]]; c != nil {
			ancestors = append(ancestors, c.Hash)
		}
	}
	return ancestors
}

// compareHistory implements repository.
func (*localRepository) compareHistory(ctx context.Context, c commit, old plumbing.Hash) (ancestry, error) {
	return localAncestry(ctx, c, old)
}

// localAncestry implements compareHistory for a repository on this host. Histories that meet only beyond the limit of
// package merge count as unrelated, and so does a commit that the repository has lost.
func localAncestry(ctx context.Context, c commit, old plumbing.Hash) (ancestry, error) {
	_, err := merge.Base(ctx, c.objects, old, c.hash)
	isLost := c.objects.HasEncodedObject(old) != nil && !verify.IsShallow(c.objects)
	if isLost || errors.Is(err, merge.ErrUnrelated) || errors.As(err, new(*merge.LimitError)) {
		return ancestry{}, nil
	}
	if err != nil {
		return ancestry{}, err
	}
	added, err := merge.AddedCommits(ctx, c.objects, old, c.hash)
	return ancestry{related: true, skipped: firstParents(added, c.hash)}, err
}
