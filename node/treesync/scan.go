package treesync

import (
	"context"

	"golang.org/x/sys/unix"
)

// content is what a Receiver has written to a regular file, or has read from it.
type content struct {
	blocks []block
	stamp  stamp // of the source's file; zero if unknown
	// The blocks are valid while the file has this size and time.
	size  int64
	mtime unix.Timespec
}

// contentOf returns the content of a regular file. It reads the file unless the content is known.
func (r *Receiver) contentOf(ctx context.Context, h *handle) (c content, err error) {
	if c, found := r.files[h.stat.Ino]; found && c.size == h.stat.Size && c.mtime == h.stat.Mtim {
		return c, nil
	}
	c = content{size: h.stat.Size, mtime: h.stat.Mtim}
	c.blocks, err = r.hasher.readBlocks(ctx, h, func([]block, []byte) {})
	return c, err
}

// scan sets r.tree to what is in the destination, and forgets the files that are gone.
func (r *Receiver) scan(ctx context.Context, root *handle) error {
	if err := root.refresh(); err != nil {
		return err
	}
	s := scanner{Receiver: r, links: map[fileID]*inode{}, found: make(map[uint64]content, len(r.files))}
	tree, err := s.read(ctx, root)
	if err == nil {
		r.tree, r.files = tree, s.found
	}
	return err
}

type scanner struct {
	*Receiver
	links map[fileID]*inode
	found map[uint64]content
}

func (s scanner) read(ctx context.Context, h *handle) (*inode, error) {
	if n := s.links[h.id()]; n != nil || ctx.Err() != nil {
		return n, context.Cause(ctx)
	}
	n, err := h.describe()
	if err != nil {
		return nil, err
	}
	if h.hasLinks() {
		s.links[h.id()] = n
	}
	switch n.kind {
	case unix.S_IFDIR:
		n.entries, err = s.readEntries(ctx, h)
	case unix.S_IFREG:
		var c content
		c, err = s.contentOf(ctx, h)
		n.blocks, n.stamp = c.blocks, c.stamp
		s.found[h.stat.Ino] = c
	}
	return n, err
}

func (s scanner) readEntries(ctx context.Context, dir *handle) ([]entry, error) {
	names, err := dir.names()
	if err != nil {
		return nil, err
	}
	entries := make([]entry, len(names))
	for i, name := range names {
		h, err := dir.child(name)
		if err != nil {
			return nil, err
		}
		n, err := s.read(ctx, h)
		h.close()
		if err != nil {
			return nil, err
		}
		entries[i] = entry{name, n}
	}
	return entries, nil
}
