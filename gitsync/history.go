package gitsync

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"
)

// Limits for the history walk. Finding older authors is not worth delaying the activation.
const (
	maxHistory     = 20_000
	maxHistoryTime = 300 * time.Millisecond
)

// lastChange is the commit that last changed a file.
type lastChange struct {
	hash, author string
	age          int // position in the walk; timestamps cannot order commits made in the same second
}

// lastChanges returns the commits that last changed some files. It walks back from a head until it has found a change
// in each group of files, as far as the available history and the limits allow. At a merge it follows the parent in
// which a file is unchanged, so that the merge does not count as the change. It does not read subtrees that are the
// same in both commits.
func lastChanges(ctx context.Context, head commit, groups [][]string, timeout time.Duration) map[string]lastChange {
	w := historyWalk{
		objects: head.objects,
		found:   map[string]lastChange{},
		dirs:    map[string]bool{},
		pending: map[plumbing.Hash]map[string]bool{},
	}
	paths := map[string]bool{}
	for _, p := range slices.Concat(groups...) {
		paths[p] = true
		for dir := path.Dir(p); dir != "." && !w.dirs[dir]; dir = path.Dir(dir) {
			w.dirs[dir] = true
		}
	}
	if len(paths) == 0 || w.push(head.hash, paths) != nil {
		return nil
	}
	deadline := time.Now().Add(timeout)
	for len(w.queue) > 0 && w.steps < maxHistory {
		for len(groups) > 0 && w.isDone(groups[0]) {
			groups = groups[1:]
		}
		if len(groups) == 0 || ctx.Err() != nil || time.Now().After(deadline) {
			break
		}
		if w.step() != nil {
			break // a shallow history ends here, or an object is missing; the results so far are still valid
		}
	}
	return w.found
}

type historyWalk struct {
	objects storer.EncodedObjectStorer
	steps   int
	found   map[string]lastChange
	dirs    map[string]bool // the ancestor directories of the wanted files
	queue   commitQueue
	pending map[plumbing.Hash]map[string]bool // for each queued commit, the files to search for from there
}

// commitQueue holds the commits that a walk has yet to visit.
type commitQueue []*object.Commit

// popNewest removes the commit with the latest commit time.
func (q *commitQueue) popNewest() *object.Commit {
	newest := slices.MaxFunc(*q, func(a, b *object.Commit) int { return a.Committer.When.Compare(b.Committer.When) })
	*q = slices.DeleteFunc(*q, func(c *object.Commit) bool { return c == newest })
	return newest
}

// isDone reports whether the newest change of a group of files has been found.
func (w *historyWalk) isDone(group []string) bool {
	return len(group) == 0 || slices.ContainsFunc(group, func(name string) bool { return w.found[name].hash != "" })
}

// push queues a commit, from which the walk searches backwards for the last change of paths.
func (w *historyWalk) push(hash plumbing.Hash, paths map[string]bool) error {
	if w.pending[hash] == nil {
		c, err := object.GetCommit(w.objects, hash)
		if err != nil {
			return err
		}
		w.queue = append(w.queue, c)
		w.pending[hash] = map[string]bool{}
	}
	maps.Copy(w.pending[hash], paths)
	return nil
}

// step processes the newest pending commit. Files that are identical in one of its parents are queued for that parent.
// For the remaining files, this commit is the last change.
func (w *historyWalk) step() error {
	c := w.queue.popNewest()
	w.steps++
	paths := w.pending[c.Hash]
	delete(w.pending, c.Hash)
	for _, parent := range c.ParentHashes {
		changed, err := w.changedPaths(c.TreeHash, parent, paths)
		if err != nil {
			return err
		}
		unchanged := map[string]bool{}
		for p := range paths {
			if !changed[p] {
				unchanged[p] = true
			}
		}
		if len(unchanged) == 0 {
			continue
		}
		if err := w.push(parent, unchanged); err != nil {
			return err
		}
		paths = changed
	}
	for p := range paths {
		w.found[p] = lastChange{c.Hash.String(), authorOf(c), w.steps}
	}
	return nil
}

// changedPaths returns the paths that differ between a tree and the tree of a parent commit.
func (w *historyWalk) changedPaths(tree, parent plumbing.Hash, paths map[string]bool) (map[string]bool, error) {
	c, err := object.GetCommit(w.objects, parent)
	if err != nil {
		return nil, err
	}
	out := map[string]bool{}
	return out, w.diffTrees(tree, c.TreeHash, "", paths, out)
}

// diffTrees adds to out the paths that differ between the trees a and b. dir is the path of both trees.
func (w *historyWalk) diffTrees(a, b plumbing.Hash, dir string, paths, out map[string]bool) error {
	if a == b {
		return nil
	}
	newEntries, err := w.entries(a)
	if err != nil {
		return err
	}
	oldEntries, err := w.entries(b)
	if err != nil {
		return err
	}
	for name := range oldEntries {
		if _, isKept := newEntries[name]; !isKept {
			newEntries[name] = object.TreeEntry{}
		}
	}
	for name, entry := range newEntries {
		fullPath := path.Join(dir, name)
		oldEntry := oldEntries[name]
		if entry.Hash == oldEntry.Hash && entry.Mode == oldEntry.Mode {
			continue
		}
		if paths[fullPath] {
			out[fullPath] = true
		}
		switch {
		case !w.dirs[fullPath]:
		case entry.Mode == filemode.Submodule || oldEntry.Mode == filemode.Submodule:
			addBelow(fullPath, paths, out)
		default:
			if err := w.diffTrees(treeHash(entry), treeHash(oldEntry), fullPath, paths, out); err != nil {
				return err
			}
		}
	}
	return nil
}

// addBelow adds the paths below a directory to out.
func addBelow(dir string, paths, out map[string]bool) {
	for p := range paths {
		if strings.HasPrefix(p, dir+"/") {
			out[p] = true
		}
	}
}

// treeHash returns the hash of a directory, or the zero hash if the entry is not a directory.
func treeHash(e object.TreeEntry) plumbing.Hash {
	if e.Mode != filemode.Dir {
		return plumbing.ZeroHash
	}
	return e.Hash
}

func (w *historyWalk) entries(tree plumbing.Hash) (map[string]object.TreeEntry, error) {
	out := map[string]object.TreeEntry{}
	if tree.IsZero() {
		return out, nil
	}
	t, err := object.GetTree(w.objects, tree)
	if err != nil {
		return nil, err
	}
	for _, entry := range t.Entries {
		out[entry.Name] = entry
	}
	return out, nil
}
