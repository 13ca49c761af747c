package gitsync

import (
	"context"
	"errors"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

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

// firstParents returns the first-parent ancestors of a commit, newest first. It stops at the first ancestor that is
// missing from objects or is in old.
func firstParents(objects storer.EncodedObjectStorer, hash plumbing.Hash, old map[plumbing.Hash]bool) []plumbing.Hash {
	var skipped []plumbing.Hash
	for len(skipped) < maxSkipped {
		c, err := object.GetCommit(objects, hash)
		if err != nil || len(c.ParentHashes) == 0 {
			break
		}
		hash = c.ParentHashes[0]
		if old[hash] || objects.HasEncodedObject(hash) != nil {
			break
		}
		skipped = append(skipped, hash)
	}
	return skipped
}

// reachability records from which of two commits an ancestor is reachable.
type reachability int

const (
	fromNew reachability = 1 << iota
	fromOld
	fromBoth = fromNew | fromOld
)

// haveCommonAncestor reports whether two commits share an ancestor. It walks both histories, newest commit first, until
// they meet or end. Histories that do not meet within maxHistory commits count as unrelated. old may be missing from
// objects, in which case old cannot be an ancestor of newer.
func haveCommonAncestor(objects storer.EncodedObjectStorer, newer, old plumbing.Hash) (bool, error) {
	reached := map[plumbing.Hash]reachability{newer: fromNew, old: fromOld}
	first, err := object.GetCommit(objects, newer)
	if err != nil {
		return false, err
	}
	queue := commitQueue{first}
	switch before, err := object.GetCommit(objects, old); {
	case err == nil:
		queue = append(queue, before)
	case !errors.Is(err, plumbing.ErrObjectNotFound):
		return false, err
	}
	for steps := 0; len(queue) > 0 && steps < maxHistory; steps++ {
		c := queue.popNewest()
		for _, parent := range c.ParentHashes {
			before := reached[parent]
			reached[parent] |= reached[c.Hash]
			switch {
			case reached[parent] == fromBoth:
				return true, nil
			case before != 0:
				continue
			}
			next, err := object.GetCommit(objects, parent)
			if err != nil {
				return false, err // a shallow history ends here
			}
			queue = append(queue, next)
		}
	}
	return false, nil
}

// commitQueue holds the commits that a walk has yet to visit.
type commitQueue []*object.Commit

// popNewest removes the commit with the latest commit time.
func (q *commitQueue) popNewest() *object.Commit {
	newest := slices.MaxFunc(*q, func(a, b *object.Commit) int { return a.Committer.When.Compare(b.Committer.When) })
	*q = slices.DeleteFunc(*q, func(c *object.Commit) bool { return c == newest })
	return newest
}

// recentHistory limits how many ancestors of the old commit are compared with those of the new one.
const recentHistory = 1000

// compareHistory implements repository.
func (*localRepository) compareHistory(_ context.Context, c commit, old plumbing.Hash) (ancestry, error) {
	return localAncestry(c, old)
}

// localAncestry implements compareHistory for a repository whose whole history is available locally.
func localAncestry(c commit, old plumbing.Hash) (ancestry, error) {
	related, err := haveCommonAncestor(c.objects, c.hash, old)
	if err != nil || !related {
		return ancestry{}, err
	}
	return ancestry{related: true, skipped: firstParents(c.objects, c.hash, recentAncestors(c.objects, old))}, nil
}

// recentAncestors returns a commit and about recentHistory of its newest ancestors.
func recentAncestors(objects storer.EncodedObjectStorer, start plumbing.Hash) map[plumbing.Hash]bool {
	known := map[plumbing.Hash]bool{start: true}
	var queue commitQueue
	add := func(hash plumbing.Hash) {
		if c, err := object.GetCommit(objects, hash); err == nil {
			queue = append(queue, c)
		}
	}
	for add(start); len(queue) > 0 && len(known) < recentHistory; {
		c := queue.popNewest()
		for _, parent := range c.ParentHashes {
			if !known[parent] {
				known[parent] = true
				add(parent)
			}
		}
	}
	return known
}
