package gitsync

import (
	"context"
	"errors"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	own "github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// lineage describes how a commit is related to an older one.
type lineage struct {
	related bool // their histories have a commit in common
	// passed lists the first-parent commits between the two, newest first. It omits the commits of merged branches.
	passed []plumbing.Hash
}

// maxPassed is how many earlier commits of a push get their own check, in addition to the last one.
const maxPassed = 20

// compare relates a commit to the commit in force. unrelated is the full hash of the commit in force if the two share
// no history and the cluster holds deletions, and otherwise "". passed lists the earlier commits of the same push that
// no Revision mentions. If the histories cannot be compared, they count as related.
func (f *follower) compare(ctx context.Context, c commit) (unrelated string, passed []string) {
	snap := f.store.View()
	revision, ok := state.Get[*own.Revision](snap, state.Key{Name: lastGood(snap)})
	if !ok {
		return "", nil
	}
	inForce := plumbing.NewHash(revision.Spec.Commit)
	if c.hash == inForce || slices.Contains(c.parents, inForce) {
		return "", nil
	}
	found, err := f.repository.since(ctx, c, inForce)
	if err != nil {
		f.log.Warn("cannot tell whether a commit continues the active history; assuming that it does",
			"commit", short(c.hash), "in force", short(inForce), "err", err)
		return "", nil
	}
	if !found.related {
		if cluster := tables.Cluster(snap); cluster != nil && cluster.HoldsDeletions() {
			unrelated = inForce.String()
		}
		return unrelated, nil
	}
	known := map[string]bool{}
	for rev := range state.List[*own.Revision](snap, "") {
		known[rev.Spec.Commit] = true
		for _, commit := range rev.Passed() {
			known[commit] = true
		}
	}
	for _, hash := range found.passed {
		if !known[hash.String()] {
			passed = append(passed, hash.String())
		}
	}
	return "", passed
}

// firstParents returns the first-parent ancestors of a commit, newest first. It stops before a commit that is missing
// or in old.
func firstParents(objects storer.EncodedObjectStorer, at plumbing.Hash, old map[plumbing.Hash]bool) []plumbing.Hash {
	var passed []plumbing.Hash
	for len(passed) < maxPassed {
		c, err := object.GetCommit(objects, at)
		if err != nil || len(c.ParentHashes) == 0 {
			break
		}
		if at = c.ParentHashes[0]; old[at] || objects.HasEncodedObject(at) != nil {
			break
		}
		passed = append(passed, at)
	}
	return passed
}

// sides records from which of two commits an ancestor is reachable.
type sides int

const (
	fromNew sides = 1 << iota
	fromOld
	fromBoth = fromNew | fromOld
)

// haveCommonCommit reports whether two commits share an ancestor. It walks both histories, newest commit first, until
// they meet or end. Histories that do not meet within maxHistory commits count as unrelated. old may be missing from
// objects, in which case it cannot be in the history of newer.
func haveCommonCommit(objects storer.EncodedObjectStorer, newer, old plumbing.Hash) (bool, error) {
	reached := map[plumbing.Hash]sides{newer: fromNew, old: fromOld}
	first, err := object.GetCommit(objects, newer)
	if err != nil {
		return false, err
	}
	waiting := []*object.Commit{first}
	switch before, err := object.GetCommit(objects, old); {
	case err == nil:
		waiting = append(waiting, before)
	case !errors.Is(err, plumbing.ErrObjectNotFound):
		return false, err
	}
	for steps := 0; len(waiting) > 0 && steps < maxHistory; steps++ {
		i := newestOf(waiting)
		c := waiting[i]
		waiting = slices.Delete(waiting, i, i+1)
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
			waiting = append(waiting, next)
		}
	}
	return false, nil
}

func newestOf(commits []*object.Commit) (newest int) {
	for i, c := range commits {
		if c.Committer.When.After(commits[newest].Committer.When) {
			newest = i
		}
	}
	return newest
}

// recentHistory limits how many ancestors of the old commit are compared with those of the new one.
const recentHistory = 1000

// since implements repository.
func (s *localRepository) since(_ context.Context, c commit, old plumbing.Hash) (lineage, error) {
	return lineageOf(c, old)
}

// lineageOf implements since for a repository whose whole history is available locally.
func lineageOf(c commit, old plumbing.Hash) (lineage, error) {
	related, err := haveCommonCommit(c.objects, c.hash, old)
	if err != nil || !related {
		return lineage{}, err
	}
	return lineage{related: true, passed: firstParents(c.objects, c.hash, historyOf(c.objects, old))}, nil
}

// historyOf returns a commit and about recentHistory of its newest ancestors.
func historyOf(objects storer.EncodedObjectStorer, at plumbing.Hash) map[plumbing.Hash]bool {
	known := map[plumbing.Hash]bool{at: true}
	var waiting []*object.Commit
	add := func(hash plumbing.Hash) {
		if c, err := object.GetCommit(objects, hash); err == nil {
			waiting = append(waiting, c)
		}
	}
	for add(at); len(waiting) > 0 && len(known) < recentHistory; {
		i := newestOf(waiting)
		c := waiting[i]
		waiting = slices.Delete(waiting, i, i+1)
		for _, parent := range c.ParentHashes {
			if !known[parent] {
				known[parent] = true
				add(parent)
			}
		}
	}
	return known
}
