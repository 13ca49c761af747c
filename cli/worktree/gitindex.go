package worktree

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/format/index"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
)

// gitIndex is the index of a clone: the files staged for the next commit.
type gitIndex struct {
	entries  map[string]*index.Entry // by path; a directory has an entry only in a sparse index
	children map[string][]string     // the paths of the files and directories in each directory
	written  time.Time
}

// readIndex reads the index of a clone.
func readIndex(c *clone) (*gitIndex, error) {
	idx, err := c.Storer.Index()
	// go-git fails on a sparse or split index, and on a skipped checksum, but only after it has read all entries.
	partial := errors.Is(err, index.ErrUnknownExtension)
	if err != nil && !partial && !errors.Is(err, index.ErrInvalidChecksum) {
		return nil, fmt.Errorf("read the Git index of %s: %w", c.root, err)
	}
	g := &gitIndex{entries: map[string]*index.Entry{}, children: map[string][]string{}, written: idx.ModTime}
	for _, e := range idx.Entries {
		g.add(e)
	}
	isDir := func(e *index.Entry) bool { return e.Mode == filemode.Dir }
	if partial && !slices.ContainsFunc(idx.Entries, isDir) { // a split index holds only recent changes
		return g, g.addHead(c)
	}
	return g, nil
}

func (g *gitIndex) add(e *index.Entry) {
	name := CleanDir(e.Name)
	if name == "" || g.has(name) {
		return
	}
	g.entries[name] = e
	for ; name != ""; name = parentOf(name) {
		known := g.children[parentOf(name)] != nil
		g.children[parentOf(name)] = append(g.children[parentOf(name)], name)
		if known {
			return
		}
	}
}

// addHead adds the files of the clone's HEAD commit, if there is one.
func (g *gitIndex) addHead(c *clone) error {
	commit, err := HeadCommit(c.Repository)
	if errors.Is(err, plumbing.ErrReferenceNotFound) {
		return nil
	}
	var tree *gitobject.Tree
	if err == nil {
		tree, err = commit.Tree()
	}
	if err != nil {
		return fmt.Errorf("read HEAD of %s: %w", c.root, err)
	}
	walker := gitobject.NewTreeWalker(tree, true, nil)
	defer walker.Close()
	for {
		name, e, err := walker.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read HEAD of %s: %w", c.root, err)
		}
		if e.Mode != filemode.Dir {
			g.add(&index.Entry{Name: name, Mode: e.Mode, Hash: e.Hash})
		}
	}
}

// has reports whether a path is tracked, or is a directory with tracked files.
func (g *gitIndex) has(name string) bool { return g.entries[name] != nil || g.children[name] != nil }

// skipsWorktree reports whether a path, or any file below it, has the skip-worktree bit. Git takes such files from the
// index, not from disk. The bit is set for paths outside a sparse checkout.
func (g *gitIndex) skipsWorktree(name string) bool {
	if e := g.entries[name]; e != nil {
		return e.SkipWorktree
	}
	return slices.ContainsFunc(g.children[name], g.skipsWorktree)
}

// isUnchanged reports whether a file is unchanged since it was staged. Like Git, it distrusts a file that is not older
// than the index, because the file may have changed again within the same clock tick.
func (g *gitIndex) isUnchanged(e *index.Entry, file string) bool {
	info, err := os.Lstat(file)
	return err == nil && info.Size() == int64(e.Size) && info.ModTime().Equal(e.ModifiedAt) &&
		e.ModifiedAt.Before(g.written)
}
