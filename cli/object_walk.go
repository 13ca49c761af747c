package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
)

// objectWalk walks back through the history and collects the commits that changed one object. Like `git log`, at a
// merge it follows only the parent in which the object is unchanged, if there is one.
type objectWalk struct {
	read    *commits
	ref     objectRef
	limit   int // how many changes to find; 0 is all
	layouts *load.Layouts
	seen    map[plumbing.Hash]bool
	waiting []visit

	changes []ObjectCommit // the newest first
	cut     bool           // the local repository lacks some of the history
}

// visit is a commit and its version of the object. object is nil if the commit does not declare it.
type visit struct {
	commit *gitobject.Commit
	object *load.Object
}

func (w *objectWalk) run(ctx context.Context, start *gitobject.Commit) error {
	first, err := w.accepted(ctx, start, nil)
	if err != nil {
		return err
	}
	w.push(first)
	for len(w.waiting) > 0 && (w.limit == 0 || len(w.changes) < w.limit) {
		if err := w.step(ctx, w.popNewest()); err != nil {
			return err
		}
	}
	return nil
}

func (w *objectWalk) push(v *visit) {
	if v != nil && !w.seen[v.commit.Hash] {
		w.seen[v.commit.Hash] = true
		w.waiting = append(w.waiting, *v)
	}
}

// popNewest removes and returns the most recent waiting commit.
func (w *objectWalk) popNewest() visit {
	last := 0
	for i, v := range w.waiting {
		if v.commit.Committer.When.After(w.waiting[last].commit.Committer.When) {
			last = i
		}
	}
	v := w.waiting[last]
	w.waiting = slices.Delete(w.waiting, last, last+1)
	return v
}

// step queues the parents of a commit. If the object differs from that in every parent, step records the commit as a
// change.
func (w *objectWalk) step(ctx context.Context, current visit) error {
	var parents []*visit
	for i := range current.commit.ParentHashes {
		parent, err := w.parent(current.commit, i)
		if parent == nil || err != nil {
			return err
		}
		before, err := w.accepted(ctx, parent, &current)
		if err != nil || w.cut {
			return err
		}
		if before != nil && sameObject(before.object, current.object) {
			w.push(before)
			return nil
		}
		if before != nil && before.object != nil {
			parents = append(parents, before)
		}
	}
	var before *load.Object
	if len(parents) > 0 {
		before = parents[0].object
	}
	if before != nil || current.object != nil {
		w.changed(current.commit, before, current.object)
	}
	for _, parent := range parents {
		w.push(parent)
	}
	return nil
}

// parent returns the i-th parent of a commit. If the local repository lacks it, parent sets w.cut and returns nil.
func (w *objectWalk) parent(c *gitobject.Commit, i int) (*gitobject.Commit, error) {
	parent, err := w.read.repo.CommitObject(c.ParentHashes[i])
	if errors.Is(err, plumbing.ErrObjectNotFound) {
		w.cut = true
		return nil, nil
	}
	if err != nil {
		return nil, commitError(c.ParentHashes[i], err)
	}
	return parent, nil
}

func sameObject(a, b *load.Object) bool {
	if a == nil || b == nil {
		return a == b
	}
	_, differs := difference(a, b)
	return !differs
}

func (w *objectWalk) changed(c *gitobject.Commit, before, after *load.Object) {
	d, _ := difference(before, after)
	subject, _, _ := strings.Cut(c.Message, "\n")
	w.changes = append(w.changes, ObjectCommit{
		Commit:           c.Hash.String(),
		Author:           fmt.Sprintf("%s <%s>", c.Author.Name, c.Author.Email),
		Time:             metav1.NewTime(c.Author.When),
		Subject:          subject,
		ObjectDifference: d,
	})
}

// accepted returns the visit for c or, if a cluster would reject c, for its nearest first-parent ancestor that it would
// accept: a rejected commit changes nothing. It returns nil if there is no such commit. after is the visit of c's
// child, or nil at the start of the walk.
func (w *objectWalk) accepted(ctx context.Context, c *gitobject.Commit, after *visit) (*visit, error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, context.Cause(ctx)
		}
		if after != nil {
			if same, err := w.untouched(c, after); same || err != nil {
				return &visit{c, after.object}, err
			}
		}
		set, problems, err := w.read.declaredBy(ctx, c)
		switch {
		case errors.Is(err, load.ErrNoPath):
			return &visit{c, nil}, nil
		case err != nil:
			return nil, err
		case len(problems) == 0:
			return &visit{c, find(set.Objects, w.ref)}, nil
		case len(c.ParentHashes) == 0:
			return nil, nil
		}
		if c, err = w.parent(c, 0); c == nil || err != nil {
			return nil, err
		}
	}
}

// untouched reports whether two commits certainly declare the same object, without loading either. An object built by
// kustomize may depend on any file, so it counts as untouched only if the whole trees are equal.
func (w *objectWalk) untouched(c *gitobject.Commit, after *visit) (bool, error) {
	if c.TreeHash == after.commit.TreeHash {
		return true, nil
	}
	if after.object == nil || after.object.MadeOf != nil {
		return false, nil
	}
	layout, err := w.layouts.Of(c.TreeHash)
	if err != nil {
		return false, err
	}
	if now, err := w.layouts.Of(after.commit.TreeHash); err != nil || now != layout {
		return false, err
	}
	return fileHash(c, after.object.Path) == fileHash(after.commit, after.object.Path), nil
}

// fileHash returns the hash of a file's content, the zero hash if the commit does not have it.
func fileHash(c *gitobject.Commit, path string) plumbing.Hash {
	tree, err := c.Tree()
	if err != nil {
		return plumbing.ZeroHash
	}
	entry, err := tree.FindEntry(path)
	if err != nil {
		return plumbing.ZeroHash
	}
	return entry.Hash
}
