package merge

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

// The sides from which a commit can be reached.
const (
	fromOurs = 1 << iota
	fromTheirs
)

// newestFirst is a heap of commits.
type newestFirst []*object.Commit

func (h newestFirst) Len() int           { return len(h) }
func (h newestFirst) Less(i, j int) bool { return h[i].Committer.When.After(h[j].Committer.When) }
func (h newestFirst) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *newestFirst) Push(c any)        { *h = append(*h, c.(*object.Commit)) }

func (h *newestFirst) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// historyWalk visits the ancestors of two commits, newest first.
type historyWalk struct {
	objects storer.EncodedObjectStorer
	queue   newestFirst
	sides   map[plumbing.Hash]int // the sides from which each commit has been reached so far
	steps   int
}

func newHistoryWalk(objects storer.EncodedObjectStorer, ours, theirs plumbing.Hash) (*historyWalk, error) {
	w := &historyWalk{objects: objects, sides: map[plumbing.Hash]int{}}
	return w, cmp.Or(w.reach(fromOurs, ours), w.reach(fromTheirs, theirs))
}

// reach queues the commits that have not been reached from side yet.
func (w *historyWalk) reach(side int, hashes ...plumbing.Hash) error {
	for _, hash := range hashes {
		if w.sides[hash]&side == side {
			continue
		}
		w.sides[hash] |= side
		c, err := object.GetCommit(w.objects, hash)
		if err != nil {
			return fmt.Errorf("read commit %s: %w", hash, err)
		}
		heap.Push(&w.queue, c)
	}
	return nil
}

// next removes the newest commit from the queue.
func (w *historyWalk) next(ctx context.Context) (*object.Commit, error) {
	if w.steps > maxHistory {
		const text = "it has no commit in common with the branch among the newest %d"
		return nil, &LimitError{fmt.Sprintf(text, maxHistory)}
	}
	w.steps++
	return heap.Pop(&w.queue).(*object.Commit), context.Cause(ctx)
}

// Base returns the newest common ancestor of two commits. It reads no history beyond that ancestor.
func Base(
	ctx context.Context, objects storer.EncodedObjectStorer, ours, theirs plumbing.Hash,
) (plumbing.Hash, error) {
	w, err := newHistoryWalk(objects, ours, theirs)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	for len(w.queue) > 0 {
		c, err := w.next(ctx)
		if err != nil {
			return plumbing.ZeroHash, err
		}
		if w.sides[c.Hash] == fromOurs|fromTheirs {
			return c.Hash, nil
		}
		if err := w.reach(w.sides[c.Hash], c.ParentHashes...); err != nil {
			return plumbing.ZeroHash, err
		}
	}
	return plumbing.ZeroHash, ErrUnrelated
}

// AddedCommits returns the commits that a merge adds to the history of ours, like git log ours..theirs.
func AddedCommits(
	ctx context.Context, objects storer.EncodedObjectStorer, ours, theirs plumbing.Hash,
) (added []*object.Commit, err error) {
	defer filetree.RecoverCorruption(&err)
	w, err := newHistoryWalk(objects, ours, theirs)
	if err != nil {
		return nil, err
	}
	isOurs := func(c *object.Commit) bool { return w.sides[c.Hash]&fromOurs != 0 }
	// A commit of ours matters as long as it may descend from one that seems to be added.
	matters := func(c *object.Commit) bool {
		return !isOurs(c) || len(added) > 0 && !c.Committer.When.Before(added[len(added)-1].Committer.When)
	}
	for slices.ContainsFunc(w.queue, matters) {
		c, err := w.next(ctx)
		if err != nil {
			return nil, err
		}
		if !isOurs(c) {
			added = append(added, c)
		}
		err = w.reach(w.sides[c.Hash], c.ParentHashes...)
		if err != nil && !errors.Is(err, plumbing.ErrObjectNotFound) { // a shallow history ends there
			return nil, err
		}
	}
	return slices.DeleteFunc(added, isOurs), nil
}
