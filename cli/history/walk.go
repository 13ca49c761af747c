package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
)

// objectWalk walks back through the history and collects the commits that changed one object. If the object is
// unchanged in one parent of a merge, the walk follows only that parent, as `git log` does.
type objectWalk struct {
	reader  *commits.Reader
	ref     lookup.Ref
	limit   int // how many changes to find; 0 means no limit
	layouts *load.Layouts
	seen    map[plumbing.Hash]bool
	queue   []objectVersion

	changes   []ObjectCommit // the newest first
	truncated bool           // the local repository lacks some of the history
}

// objectVersion is a commit and its version of the object. object is nil if the commit does not declare the object.
type objectVersion struct {
	commit *gitobject.Commit
	object *load.Object
	// project has all objects of the Compose project that object belongs to. A service consists of several.
	project []load.Object
}

func (w *objectWalk) run(ctx context.Context, start *gitobject.Commit) error {
	first, err := w.nearestValid(ctx, start, nil)
	if err != nil {
		return err
	}
	w.push(first)
	for len(w.queue) > 0 && (w.limit == 0 || len(w.changes) < w.limit) {
		if err := w.step(ctx, w.popNewest()); err != nil {
			return err
		}
	}
	return nil
}

func (w *objectWalk) push(v *objectVersion) {
	if v != nil && !w.seen[v.commit.Hash] {
		w.seen[v.commit.Hash] = true
		w.queue = append(w.queue, *v)
	}
}

// popNewest removes and returns the most recent commit in the queue.
func (w *objectWalk) popNewest() objectVersion {
	newest := 0
	for i, v := range w.queue {
		if v.commit.Committer.When.After(w.queue[newest].commit.Committer.When) {
			newest = i
		}
	}
	v := w.queue[newest]
	w.queue = slices.Delete(w.queue, newest, newest+1)
	return v
}

// step queues the parents of a commit. If the commit's version of the object differs from every parent's, step records
// the commit as a change.
func (w *objectWalk) step(ctx context.Context, current objectVersion) error {
	var parents []*objectVersion
	for i := range current.commit.ParentHashes {
		parent, err := w.parent(current.commit, i)
		if parent == nil || err != nil {
			return err
		}
		before, err := w.nearestValid(ctx, parent, &current)
		if err != nil || w.truncated {
			return err
		}
		if before != nil && !differs(before, &current) {
			w.push(before)
			return nil
		}
		if before != nil && before.object != nil {
			parents = append(parents, before)
		}
	}
	before := &objectVersion{}
	if len(parents) > 0 {
		before = parents[0]
	}
	if before.object != nil || current.object != nil {
		w.recordChange(current.commit, before, &current)
	}
	for _, parent := range parents {
		w.push(parent)
	}
	return nil
}

// parent returns the i-th parent of a commit. If the local repository lacks that commit, parent sets w.truncated and
// returns nil.
func (w *objectWalk) parent(c *gitobject.Commit, i int) (*gitobject.Commit, error) {
	parent, err := w.reader.Repo.CommitObject(c.ParentHashes[i])
	if errors.Is(err, plumbing.ErrObjectNotFound) {
		w.truncated = true
		return nil, nil
	}
	if err != nil {
		return nil, commits.CommitError(c.ParentHashes[i], err)
	}
	return parent, nil
}

func differs(a, b *objectVersion) bool {
	if a.object == nil || b.object == nil {
		return a.object != b.object
	}
	_, differs := diffVersions(a, b)
	return differs
}

func (w *objectWalk) recordChange(c *gitobject.Commit, before, after *objectVersion) {
	d, _ := diffVersions(before, after)
	subject, _, _ := strings.Cut(c.Message, "\n")
	w.changes = append(w.changes, ObjectCommit{
		Commit:           c.Hash.String(),
		Author:           fmt.Sprintf("%s <%s>", c.Author.Name, c.Author.Email),
		Time:             metav1.NewTime(c.Author.When),
		Subject:          subject,
		ObjectDifference: d,
	})
}

// nearestValid returns the object's version at c. If a cluster would reject c, nearestValid uses the nearest valid
// first-parent ancestor instead, because a rejected commit changes nothing. It returns nil if there is no such
// ancestor. child is the version at c's child, or nil at the start of the walk.
func (w *objectWalk) nearestValid(
	ctx context.Context, c *gitobject.Commit, child *objectVersion,
) (*objectVersion, error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, context.Cause(ctx)
		}
		if child != nil {
			if same, err := w.isUntouched(c, child); same || err != nil {
				return &objectVersion{c, child.object, child.project}, err
			}
		}
		set, problems, err := w.reader.Load(ctx, c)
		switch {
		case errors.Is(err, load.ErrNoPath):
			return &objectVersion{commit: c}, nil
		case err != nil:
			return nil, err
		case len(problems) == 0:
			found := commits.FindObject(set.Objects, w.ref)
			return &objectVersion{c, found, projectOf(found, set.Objects)}, nil
		case len(c.ParentHashes) == 0:
			return nil, nil
		}
		c, err = w.parent(c, 0)
		if c == nil || err != nil {
			return nil, err
		}
	}
}

// isUntouched reports whether two commits are known to declare the same object, without loading either commit. An
// object built by kustomize may depend on any file, so it counts as untouched only if the whole trees are equal.
func (w *objectWalk) isUntouched(c *gitobject.Commit, child *objectVersion) (bool, error) {
	if c.TreeHash == child.commit.TreeHash {
		return true, nil
	}
	if child.object == nil || child.object.MadeOf != nil {
		return false, nil
	}
	layout, err := w.layouts.Of(c.TreeHash)
	if err != nil {
		return false, err
	}
	if childLayout, err := w.layouts.Of(child.commit.TreeHash); err != nil || childLayout != layout {
		return false, err
	}
	return fileHash(c, child.object.Path) == fileHash(child.commit, child.object.Path), nil
}

// fileHash returns the hash of a file's content, or the zero hash if the commit does not contain the file.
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

// projectOf returns the objects of the Compose project that generates o, or nil. o may be nil.
func projectOf(o *load.Object, all []load.Object) (project []load.Object) {
	if o == nil || !o.IsFromCompose() {
		return nil
	}
	for _, other := range all {
		if other.IsFromCompose() && other.Application == o.Application {
			project = append(project, other)
		}
	}
	return project
}

// diffVersions compares two versions of an object. One that stands for a part of a Compose project also changes with
// the objects that support it, as in a plan.
func diffVersions(before, after *objectVersion) (d commits.ObjectDifference, differs bool) {
	d, differs = commits.DiffObject(before.object, after.object, commits.ProjectsOf(before.project, after.project))
	if before.project == nil || after.project == nil {
		return d, differs
	}
	part := composeview.PartOf(after.object.Object)
	if !part.IsMain(d.Kind) {
		return d, differs
	}
	differences, _ := commits.DiffObjects(before.project, after.project)
	var changes []plan.ObjectChange
	for _, other := range differences {
		changes = append(changes, other.ObjectChange)
	}
	changes = plan.Fold(changes)
	i := slices.IndexFunc(changes, func(c plan.ObjectChange) bool { return c.Compose.Part == *part })
	if i < 0 {
		return d, false
	}
	d.Action, d.Compose = plan.Update, &plan.ComposeChange{Part: *part, Fields: changes[i].Fields}
	return d, true
}
