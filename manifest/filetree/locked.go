package filetree

import (
	"context"
	"io"
	"sync"
)

// lockedTree serializes the reads of a Tree.
type lockedTree struct {
	Tree
	mu *sync.Mutex
}

// Locked returns a Tree that is safe for concurrent use. Most Git object stores are not.
func Locked(tree Tree) Tree { return lockedTree{tree, new(sync.Mutex)} }

func (t lockedTree) List(ctx context.Context, dir Entry) ([]Entry, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Tree.List(ctx, dir)
}

func (t lockedTree) Read(ctx context.Context, file Entry, limit int64) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Tree.Read(ctx, file, limit)
}

func (t lockedTree) Stat(ctx context.Context, file Entry, limit int64) (Blob, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Stat(ctx, t.Tree, file, limit)
}

func (t lockedTree) Copy(ctx context.Context, w io.Writer, file Entry, limit int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Copy(ctx, w, t.Tree, file, limit)
}

func (t lockedTree) Whole() (Tree, string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	whole, subdir := t.Tree.Whole()
	return lockedTree{whole, t.mu}, subdir
}
