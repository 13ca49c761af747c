package verify

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"
)

// Anyone who can push controls the history, so the work for one head is limited. Visiting a commit costs one step, and
// reading it costs one more for every bytesPerStep. That allows for about 100 000 commits.
const (
	maxSteps     = 2_000_000
	bytesPerStep = 64
	maxBranches  = 4096 // parallel lines of history in the search for a merge base
)

// These errors complete a sentence that starts with "the commit".
var (
	errTooMuchHistory = errors.New("has too much history to verify")
	errShallow        = errors.New("needs history that this shallow repository lacks")
)

// commit is what a walk keeps of a commit.
type commit struct {
	hash      plumbing.Hash
	tree      plumbing.Hash
	parents   []plumbing.Hash
	committed time.Time
	payload   [sha256.Size]byte // the digest of the commit without its signature
}

// history reads commits within the limits.
type history struct {
	objects storer.EncodedObjectStorer
	commits map[plumbing.Hash]*commit
	steps   int
}

func newHistory(objects storer.EncodedObjectStorer) *history {
	return &history{objects: objects, commits: map[plumbing.Hash]*commit{}}
}

// Descends reports whether ancestor is head or in its history. It returns false if that cannot be shown, because the
// history is shallow or too long. objects need not hold ancestor.
func Descends(ctx context.Context, objects storer.EncodedObjectStorer, head, ancestor plumbing.Hash) (bool, error) {
	found, err := newHistory(objects).descends(ctx, head, ancestor)
	if errors.Is(err, errTooMuchHistory) {
		return false, nil
	}
	return found, err
}

func (h *history) descends(ctx context.Context, head, ancestor plumbing.Hash) (bool, error) {
	seen := map[plumbing.Hash]bool{head: true}
	for queue := []plumbing.Hash{head}; len(queue) > 0 && !seen[ancestor]; queue = queue[1:] {
		c, err := h.commit(ctx, queue[0])
		if errors.Is(err, errShallow) {
			continue
		}
		if err != nil {
			return false, err
		}
		for _, parent := range c.parents {
			if !seen[parent] {
				seen[parent] = true
				queue = append(queue, parent)
			}
		}
	}
	return seen[ancestor], nil
}

func (h *history) commit(ctx context.Context, hash plumbing.Hash) (*commit, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	h.steps++
	if h.steps > maxSteps {
		return nil, errTooMuchHistory
	}
	if c, ok := h.commits[hash]; ok {
		return c, nil
	}
	raw, err := h.read(hash)
	if err != nil {
		return nil, err
	}
	encoded := &plumbing.MemoryObject{}
	encoded.SetType(plumbing.CommitObject)
	_, _ = encoded.Write(raw) // a write to memory cannot fail
	var decoded gitobject.Commit
	if err := decoded.Decode(encoded); err != nil {
		return nil, fmt.Errorf("read commit %s: %w", hash, err)
	}
	payload, _, _ := splitSignature(raw)
	h.commits[hash] = &commit{
		hash:      hash,
		tree:      decoded.TreeHash,
		parents:   decoded.ParentHashes,
		committed: decoded.Committer.When,
		payload:   sha256.Sum256(payload),
	}
	return h.commits[hash], nil
}

// read returns the raw bytes of a commit.
func (h *history) read(hash plumbing.Hash) ([]byte, error) {
	encoded, err := h.objects.EncodedObject(plumbing.CommitObject, hash)
	if errors.Is(err, plumbing.ErrObjectNotFound) && IsShallow(h.objects) {
		return nil, errShallow
	}
	if err != nil {
		return nil, fmt.Errorf("read commit %s: %w", hash, err)
	}
	h.steps += int(encoded.Size() / bytesPerStep)
	if h.steps > maxSteps {
		return nil, errTooMuchHistory
	}
	reader, err := encoded.Reader()
	if err != nil {
		return nil, fmt.Errorf("read commit %s: %w", hash, err)
	}
	defer reader.Close()
	return io.ReadAll(reader)
}

// IsShallow reports whether a repository was cloned or fetched without its whole history.
func IsShallow(objects storer.EncodedObjectStorer) bool {
	repo, ok := objects.(storer.ShallowStorer)
	if !ok {
		return false
	}
	boundary, err := repo.Shallow()
	return err == nil && len(boundary) > 0
}

// marks records which sides of a merge a commit is reachable from.
type marks int

const (
	fromOurs marks = 1 << iota
	fromTheirs
	fromCommon // from a common ancestor, so the commit is not a merge base

	fromBoth = fromOurs | fromTheirs
)

// comparison is a walk through the histories of a merge's two parents. Commit dates can be forged, so they affect only
// the order of the walk, never its result.
type comparison struct {
	*history
	marks map[*commit]marks
	queue []*commit // newest first
}

// compare marks all commits that only one parent has, and all merge bases.
func (h *history) compare(ctx context.Context, ours, theirs plumbing.Hash) (*comparison, error) {
	w := &comparison{history: h, marks: map[*commit]marks{}}
	if err := errors.Join(w.mark(ctx, ours, fromOurs), w.mark(ctx, theirs, fromTheirs)); err != nil {
		return nil, err
	}
	for slices.ContainsFunc(w.queue, func(c *commit) bool { return w.marks[c]&fromCommon == 0 }) {
		c := w.queue[0]
		w.queue = w.queue[1:]
		inherited := w.marks[c]
		if inherited == fromBoth {
			inherited |= fromCommon
		}
		for _, parent := range c.parents {
			if err := w.mark(ctx, parent, inherited); err != nil {
				return nil, err
			}
		}
	}
	return w, nil
}

// mark adds marks to a commit, and queues the commit if that changes them.
func (w *comparison) mark(ctx context.Context, hash plumbing.Hash, added marks) error {
	c, err := w.commit(ctx, hash)
	if err != nil || w.marks[c]&added == added {
		return err
	}
	if len(w.queue) > maxBranches {
		return errTooMuchHistory
	}
	w.steps += len(w.queue) / bytesPerStep // compare may scan the queue
	w.marks[c] |= added
	i := sort.Search(len(w.queue), func(i int) bool { return w.queue[i].committed.Before(c.committed) })
	w.queue = slices.Insert(w.queue, i, c)
	return nil
}

// mergeBase returns the common ancestor that descends from all others. It returns nil if there is none.
func (w *comparison) mergeBase(ctx context.Context) (*commit, error) {
	var candidates []*commit
	for c, marks := range w.marks {
		if marks == fromBoth {
			candidates = append(candidates, c)
		}
	}
	slices.SortFunc(candidates, func(a, b *commit) int { return slices.Compare(a.hash[:], b.hash[:]) })
	for _, c := range candidates {
		if ok, err := w.descendsFromAll(ctx, c, candidates); ok || err != nil {
			return c, err
		}
	}
	return nil, nil
}

func (h *history) descendsFromAll(ctx context.Context, c *commit, ancestors []*commit) (bool, error) {
	for _, ancestor := range ancestors {
		if ok, err := h.descends(ctx, c.hash, ancestor.hash); !ok {
			return false, err
		}
	}
	return true, nil
}

// hasDuplicate reports whether the two sides have commits that differ only in their signature header.
func (w *comparison) hasDuplicate() bool {
	sides := map[[sha256.Size]byte]marks{}
	for c, marks := range w.marks {
		if marks == fromOurs || marks == fromTheirs {
			sides[c.payload] |= marks
			if sides[c.payload] == fromBoth {
				return true
			}
		}
	}
	return false
}
