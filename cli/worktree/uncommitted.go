package worktree

import (
	"context"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/index"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// maxComparedBytes is the size up to which a file is read to compare it with its committed version.
const maxComparedBytes = 16 << 20

// HasUncommittedChanges reports whether a file has been added, edited or deleted since HEAD, in a directory of the
// current repository. What cannot be read counts as unchanged.
func HasUncommittedChanges(ctx context.Context, dir string) bool {
	c, err := OpenClone(".")
	if err != nil {
		return false
	}
	head := &gitIndex{entries: map[string]*index.Entry{}, children: map[string][]string{}}
	next, err := newNextCommit(c)
	if err != nil || head.addHead(c) != nil {
		return false
	}
	for name := CleanDir(dir); name != ""; name = parentOf(name) {
		if e := next.index.entries[name]; e != nil && e.SkipWorktree {
			return false // It is outside of a sparse checkout.
		}
	}
	return next.differs(ctx, head, load.Entry{Path: CleanDir(dir), Mode: load.ModeDir})
}

// differs reports whether an entry of the next commit differs from that in head.
func (n *nextCommit) differs(ctx context.Context, head *gitIndex, e load.Entry) bool {
	committed, staged := head.entries[e.Path], n.index.entries[e.Path]
	switch {
	case e.Mode == load.ModeDir:
		return n.directoryDiffers(ctx, head, e)
	case e.Mode != load.ModeFile:
		return false
	case committed == nil:
		return true
	case staged != nil && n.index.isUnchanged(staged, n.file(e.Path)):
		return staged.Hash != committed.Hash
	}
	text, err := n.read(ctx, e, maxComparedBytes)
	return err == nil && plumbing.ComputeHash(plumbing.BlobObject, text) != committed.Hash
}

func (n *nextCommit) directoryDiffers(ctx context.Context, head *gitIndex, dir load.Entry) bool {
	entries, err := n.list(ctx, dir)
	kept := 0
	for _, e := range entries {
		if n.differs(ctx, head, e) {
			return true
		}
		if head.has(e.Path) {
			kept++
		}
	}
	return err == nil && kept < len(head.children[dir.Path])
}
