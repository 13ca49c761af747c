package origin

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
)

// Selection describes the objects to transfer. Lacks holds the commits whose parents the receiver lacks because it is a
// shallow clone. Cut holds the commits whose parents must not be sent.
type Selection struct {
	Wants, Haves []plumbing.Hash
	Lacks, Cut   map[plumbing.Hash]bool
}

// MissingError means that a referenced object does not exist.
type MissingError struct{ Hash plumbing.Hash }

func (e *MissingError) Error() string { return fmt.Sprintf("object %s is missing", e.Hash) }

// Select returns the objects reachable from s.Wants, except those that the receiver already has. Unknown s.Haves are
// ignored. The error is a MissingError if a reachable object is missing.
func (r *Repository) Select(s Selection) ([]plumbing.Hash, error) {
	w := walk{objects: r, seen: map[plumbing.Hash]bool{}, theirs: true}
	haves := slices.DeleteFunc(slices.Clone(s.Haves), func(h plumbing.Hash) bool { return r.findPack(h) < 0 })
	if err := w.descend(haves, in(s.Lacks), func(*gitobject.Commit) {}); err != nil {
		return nil, err
	}
	var trees, known []plumbing.Hash
	w.theirs = false
	if err := w.descend(s.Wants, in(s.Cut), func(c *gitobject.Commit) {
		trees = append(trees, c.TreeHash)
		for _, parent := range c.ParentHashes {
			if w.seen[parent] {
				known = append(known, parent)
			}
		}
	}); err != nil {
		return nil, err
	}
	if err := w.markTheirFiles(append(known, haves...)); err != nil {
		return nil, err
	}
	for _, tree := range trees {
		if err := w.tree(tree); err != nil {
			return nil, err
		}
	}
	return w.selected, nil
}

// Added returns the objects that are reachable from tips and not yet in the store. Everything reachable from a stored
// object is stored too, so the walk visits only new objects. The error is a MissingError if a reachable object is
// missing.
func (r *Repository) Added(tips []plumbing.Hash) ([]plumbing.Hash, error) {
	w := walk{objects: r, seen: map[plumbing.Hash]bool{}, onlyNew: true}
	var trees []plumbing.Hash
	if err := w.descend(tips, in(nil), func(c *gitobject.Commit) { trees = append(trees, c.TreeHash) }); err != nil {
		return nil, err
	}
	for _, tree := range trees {
		if err := w.tree(tree); err != nil {
			return nil, err
		}
	}
	return w.selected, nil
}

// Unreached returns the hashes that are not in the history of any reference. It walks the history at most once, however
// many hashes there are.
func (r *Repository) Unreached(hashes []plumbing.Hash) ([]plumbing.Hash, error) {
	tips := slices.Collect(maps.Values(r.References))
	reached := map[plumbing.Hash]bool{}
	for _, tip := range tips {
		reached[tip] = true
	}
	rest := slices.DeleteFunc(slices.Clone(hashes), func(h plumbing.Hash) bool { return reached[h] })
	if len(rest) == 0 {
		return nil, nil
	}
	w := walk{objects: r, seen: map[plumbing.Hash]bool{}}
	err := w.descend(tips, in(nil), func(*gitobject.Commit) {})
	return slices.DeleteFunc(rest, w.known), err
}

// walk traverses the object graph and collects the objects to transfer.
type walk struct {
	objects  *Repository
	theirs   bool                   // objects visited now are not selected: the receiver has them
	onlyNew  bool                   // skip objects that are already in the store
	seen     map[plumbing.Hash]bool // visited objects; true if the receiver has the object
	selected []plumbing.Hash
}

func (w *walk) known(hash plumbing.Hash) bool {
	_, seen := w.seen[hash]
	return seen || w.onlyNew && slices.ContainsFunc(w.objects.packs, func(p *pack) bool {
		return p.isStored() && p.has(hash)
	})
}

// visit marks an object as seen, and selects it unless the receiver has it. It reports whether the object was new.
func (w *walk) visit(hash plumbing.Hash) bool {
	if w.known(hash) {
		return false
	}
	w.seen[hash] = w.theirs
	if !w.theirs {
		w.selected = append(w.selected, hash)
	}
	return true
}

func in(set map[plumbing.Hash]bool) func(plumbing.Hash) bool {
	return func(hash plumbing.Hash) bool { return set[hash] }
}

// descend visits the commits and tags reachable from tips. It skips the parents of commits for which cut returns true.
// It visits blobs and trees only if a tip or a tag points at them.
func (w *walk) descend(
	tips []plumbing.Hash, cut func(plumbing.Hash) bool, each func(*gitobject.Commit),
) error {
	for waiting := slices.Clone(tips); len(waiting) > 0; {
		hash := waiting[len(waiting)-1]
		waiting = waiting[:len(waiting)-1]
		if w.known(hash) {
			continue
		}
		found, err := w.objects.EncodedObject(plumbing.AnyObject, hash)
		if err != nil {
			return missing(hash, err)
		}
		switch found.Type() {
		case plumbing.CommitObject:
			c, err := gitobject.DecodeCommit(w.objects, found)
			if err != nil {
				return fmt.Errorf("read commit %s: %w", hash, err)
			}
			w.visit(hash)
			each(c)
			if !cut(hash) {
				waiting = append(waiting, c.ParentHashes...)
			}
		case plumbing.TagObject:
			t, err := gitobject.DecodeTag(w.objects, found)
			if err != nil {
				return fmt.Errorf("read tag %s: %w", hash, err)
			}
			w.visit(hash)
			waiting = append(waiting, t.Target)
		case plumbing.TreeObject:
			if err := w.tree(hash); err != nil {
				return err
			}
		default:
			w.visit(hash)
		}
	}
	return nil
}

func missing(hash plumbing.Hash, err error) error {
	if errors.Is(err, plumbing.ErrObjectNotFound) {
		return &MissingError{hash}
	}
	return fmt.Errorf("read object %s: %w", hash, err)
}

// markTheirFiles marks the trees and blobs of these commits as present at the receiver. It ignores their ancestors, so
// an old file that a new commit brings back is sent again, which is rare.
func (w *walk) markTheirFiles(commits []plumbing.Hash) error {
	w.theirs = true
	defer func() { w.theirs = false }()
	for _, hash := range commits {
		c, err := gitobject.GetCommit(w.objects, hash)
		if errors.Is(err, plumbing.ErrObjectNotFound) {
			continue // a tag
		}
		if err != nil {
			return fmt.Errorf("read commit %s: %w", hash, err)
		}
		if err := w.tree(c.TreeHash); err != nil {
			return err
		}
	}
	return nil
}

// tree visits a directory and everything in it.
func (w *walk) tree(hash plumbing.Hash) error {
	if w.known(hash) {
		return nil
	}
	tree, err := gitobject.GetTree(w.objects, hash)
	if err != nil {
		return missing(hash, err)
	}
	w.visit(hash)
	for _, entry := range tree.Entries {
		switch entry.Mode {
		case filemode.Submodule: // points into another repository
		case filemode.Dir:
			if err := w.tree(entry.Hash); err != nil {
				return err
			}
		default:
			if w.visit(entry.Hash) && w.objects.findPack(entry.Hash) < 0 {
				return &MissingError{entry.Hash}
			}
		}
	}
	return nil
}

// Edge returns the boundary of a shallow clone: the commits at the given depth, where wants are at depth 1. nearer
// holds the commits at smaller depths.
func (r *Repository) Edge(wants []plumbing.Hash, depth int) (edge, nearer map[plumbing.Hash]bool, err error) {
	edge, nearer = map[plumbing.Hash]bool{}, map[plumbing.Hash]bool{}
	w := walk{objects: r, seen: map[plumbing.Hash]bool{}}
	level := wants
	for n := 1; n <= depth && len(level) > 0; n++ {
		reached := nearer
		if n == depth {
			reached = edge
		}
		var next []plumbing.Hash
		alone := func(plumbing.Hash) bool { return true }
		if err := w.descend(level, alone, func(c *gitobject.Commit) {
			reached[c.Hash] = true
			next = append(next, c.ParentHashes...)
		}); err != nil {
			return nil, nil, err
		}
		level = next
	}
	return edge, nearer, nil
}

// Parents returns the parents of a commit.
func (r *Repository) Parents(commit plumbing.Hash) ([]plumbing.Hash, error) {
	c, err := gitobject.GetCommit(r, commit)
	if err != nil {
		return nil, missing(commit, err)
	}
	return c.ParentHashes, nil
}
