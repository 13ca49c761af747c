package gitsync

import (
	"context"
	"maps"
	"path"
	"slices"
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

// lastChanges returns the commit that last changed each file. It walks back from a head as far as the repository has
// history and the bounds allow; files whose commit is further back are missing from the result. At a merge it follows
// the parent in which the file is unchanged, so that the merge does not count as the change. It does not read subtrees
// that are the same in both commits.
func lastChanges(ctx context.Context, head commit, paths map[string]bool) map[string]lastChange {
	w := walk{
		objects: head.objects,
		found:   map[string]lastChange{},
		dirs:    map[string]bool{},
		commits: map[plumbing.Hash]*object.Commit{},
		waiting: map[plumbing.Hash]map[string]bool{},
	}
	for p := range paths {
		for dir := path.Dir(p); dir != "." && !w.dirs[dir]; dir = path.Dir(dir) {
			w.dirs[dir] = true
		}
	}
	if len(paths) == 0 || w.push(head.hash, paths) != nil {
		return nil
	}
	deadline := time.Now().Add(maxHistoryTime)
	for steps := 0; len(w.waiting) > 0 && steps < maxHistory; steps++ {
		if ctx.Err() != nil || time.Now().After(deadline) {
			break
		}
		if w.step() != nil {
			break // a shallow history ends here, or an object is missing; what was found so far is right
		}
	}
	return w.found
}

type walk struct {
	objects storer.EncodedObjectStorer
	steps   int
	found   map[string]lastChange
	dirs    map[string]bool                   // directories above the wanted files
	commits map[plumbing.Hash]*object.Commit  // the commits that are keys of waiting
	waiting map[plumbing.Hash]map[string]bool // by commit: files last changed in it or before it
}

// push queues a commit, from which the walk searches backwards for the last change of paths.
func (w *walk) push(hash plumbing.Hash, paths map[string]bool) error {
	if _, ok := w.commits[hash]; !ok {
		c, err := object.GetCommit(w.objects, hash)
		if err != nil {
			return err
		}
		w.commits[hash] = c
	}
	if w.waiting[hash] == nil {
		w.waiting[hash] = map[string]bool{}
	}
	maps.Copy(w.waiting[hash], paths)
	return nil
}

// step processes the newest waiting commit. Files that are identical in one of its parents are queued for that parent.
// For the remaining files, this commit is the last change.
func (w *walk) step() error {
	hash := w.newest()
	w.steps++
	c, paths := w.commits[hash], w.waiting[hash]
	delete(w.waiting, hash)
	delete(w.commits, hash)
	for _, parent := range c.ParentHashes {
		changed, err := w.changed(c.TreeHash, parent, paths)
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
		w.found[p] = lastChange{hash.String(), authorOf(c), w.steps}
	}
	return nil
}

// newest returns the waiting commit that was committed last.
func (w *walk) newest() plumbing.Hash {
	hashes := slices.Collect(maps.Keys(w.waiting))
	return slices.MaxFunc(hashes, func(a, b plumbing.Hash) int {
		return w.commits[a].Committer.When.Compare(w.commits[b].Committer.When)
	})
}

// changed returns the paths that differ between a tree and the tree of a parent commit.
func (w *walk) changed(tree, parent plumbing.Hash, paths map[string]bool) (map[string]bool, error) {
	c, err := object.GetCommit(w.objects, parent)
	if err != nil {
		return nil, err
	}
	out := map[string]bool{}
	return out, w.compare(tree, c.TreeHash, "", paths, out)
}

// compare adds to out the paths that differ between the trees a and b. under is the directory of both trees.
func (w *walk) compare(a, b plumbing.Hash, under string, paths, out map[string]bool) error {
	if a == b {
		return nil
	}
	here, err := w.entries(a)
	if err != nil {
		return err
	}
	before, err := w.entries(b)
	if err != nil {
		return err
	}
	for name, entry := range here {
		full := path.Join(under, name)
		was := before[name]
		switch {
		case entry.Hash == was.Hash && entry.Mode == was.Mode:
		case entry.Mode == filemode.Dir:
			if !w.dirs[full] {
				continue
			}
			if err := w.compare(entry.Hash, treeHash(was), full, paths, out); err != nil {
				return err
			}
		case paths[full]:
			out[full] = true
		}
	}
	return nil
}

// treeHash returns the hash of a directory, or the zero hash if the entry is not a directory.
func treeHash(e object.TreeEntry) plumbing.Hash {
	if e.Mode != filemode.Dir {
		return plumbing.ZeroHash
	}
	return e.Hash
}

func (w *walk) entries(tree plumbing.Hash) (map[string]object.TreeEntry, error) {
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
