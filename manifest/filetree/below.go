package filetree

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
)

// subtree is a directory of a whole repository.
type subtree struct {
	whole Tree
	root  Entry
}

// Below is like Git for a repository that is a Tree.
func Below(ctx context.Context, whole Tree, dir string) (Tree, error) {
	root := Entry{Mode: ModeDir}
	for root.Path != dir {
		entries, err := whole.List(ctx, root)
		leadsOn := func(e Entry) bool { return e.Mode == ModeDir && strings.HasPrefix(dir+"/", e.Path+"/") }
		i := slices.IndexFunc(entries, leadsOn)
		if err != nil || i < 0 {
			return nil, cmp.Or(err, ErrNoPath)
		}
		root = entries[i]
	}
	return subtree{whole, root}, nil
}

func (t subtree) Prefix() string { return t.root.Path }

func (t subtree) Whole() (Tree, string) { return subtree{whole: t.whole}, t.root.Path }

func (t subtree) List(ctx context.Context, dir Entry) ([]Entry, error) {
	entries, err := t.whole.List(ctx, t.inWhole(dir))
	entries = slices.Clone(entries)
	for i := range entries {
		entries[i].Path = strings.TrimPrefix(entries[i].Path, t.root.Path+"/")
	}
	return entries, err
}

func (t subtree) Read(ctx context.Context, file Entry, limit int64) ([]byte, error) {
	return t.whole.Read(ctx, t.inWhole(file), limit)
}

func (t subtree) inWhole(e Entry) Entry {
	if e.Path == "" {
		return t.root
	}
	e.Path = path.Join(t.root.Path, e.Path)
	return e
}
