package treesync

import (
	"context"
	"errors"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// errSkipped means that a name has vanished, or is a socket, which is useless without its process.
var errSkipped = errors.New("not copied")

// firstLink is the name under which a file with several names was sent.
type firstLink struct {
	place *place
	now   *inode
	old   *inode // the destination's file that stands for it
}

// openEntry returns an entry of the source, or errSkipped.
func (s *sender) openEntry(ctx context.Context, dir *handle, name string) (*handle, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	h, err := dir.child(name)
	switch {
	case errors.Is(err, unix.ENOENT):
		s.unstable++
		return nil, errSkipped
	case err == nil && h.kind() == unix.S_IFSOCK:
		h.close()
		return nil, errSkipped
	}
	return h, err
}

func (s *sender) remove(name string) {
	s.changes++
	s.emitName(opRemove, name)
}

// sendDir makes the destination's open directory, which is old, equal to dir. It adds the entries to now.
func (s *sender) sendDir(ctx context.Context, dir *handle, now, old *inode) error {
	names, err := dir.names()
	if err != nil {
		return err
	}
	for _, e := range old.entries {
		if _, found := slices.BinarySearch(names, e.name); !found {
			s.remove(e.name)
		}
	}
	for _, name := range names {
		switch n, err := s.sendEntry(ctx, dir, name, old.child(name)); {
		case err == nil:
			now.entries = append(now.entries, entry{name, n})
		case !errors.Is(err, errSkipped):
			return err
		case old.child(name) != nil:
			s.remove(name)
		}
	}
	if now.difference(old.attributes) != "" {
		s.changes++
	}
	s.set(dir, now) // always, because a change to the entries changes the time
	return s.checkStable(dir)
}

// sendEntry makes an entry of the destination's open directory equal to that of dir. old is nil if there is none.
func (s *sender) sendEntry(ctx context.Context, dir *handle, name string, old *inode) (*inode, error) {
	h, err := s.openEntry(ctx, dir, name)
	if err != nil {
		return nil, err
	}
	defer h.close()
	if first, found := s.links[h.id()]; found && h.hasLinks() {
		s.sendLink(name, first, old)
		return first.now, nil
	}
	now, err := h.describe()
	if err != nil {
		return nil, err
	}
	if old == nil || old.shape != now.shape || s.claimed[old] {
		old = s.replace(name, now.shape, old)
	} else {
		s.claimed[old] = true
	}
	if h.hasLinks() {
		s.links[h.id()] = firstLink{h.place, now, old}
	}
	if now.kind != unix.S_IFDIR {
		return now, s.sendFile(ctx, h, now, old)
	}
	s.emitName(opOpen, name)
	if err := s.sendDir(ctx, h, now, old); err != nil {
		return nil, err
	}
	s.emitInts(opClose)
	return now, nil
}

// replace creates an empty file in place of old, which may be nil. The result has attributes that no file has.
func (s *sender) replace(name string, with shape, old *inode) *inode {
	if old != nil {
		s.remove(name)
	}
	s.changes++
	s.emit(opCreate, func(e encoder) {
		e.string(name)
		e.shape(with)
	})
	return &inode{shape: with, attributes: attributes{mode: modeBits + 1}}
}

func (s *sender) sendLink(name string, first firstLink, old *inode) {
	if old == first.old {
		return
	}
	if old != nil {
		s.remove(name)
	}
	s.changes++
	s.emit(opLink, func(e encoder) {
		e.string(name)
		e.int(int64(first.place.depth))
		for _, step := range first.place.names() {
			e.string(step)
		}
	})
}

// sendFile sends how anything but a directory differs from old. It sends nothing if it does not.
func (s *sender) sendFile(ctx context.Context, h *handle, now, old *inode) error {
	opened := false
	open := sync.OnceFunc(func() {
		opened = true
		s.emitName(opOpen, h.place.name)
	})
	if now.kind == unix.S_IFREG {
		now.stamp = stampOf(&h.stat)
		unchanged := now.stamp == old.stamp && now.size == old.size
		if !unchanged && s.flags&flagExact != 0 && !h.armStamp() {
			now.stamp = stamp{} // the next pass reads the file again
		}
		if unchanged && s.flags&flagThorough == 0 {
			now.blocks = old.blocks
			s.done.Add(now.dataBytes())
		} else if err := s.sendContent(ctx, h, now, old, open); err != nil {
			return err
		}
	}
	if opened || now.stamp != old.stamp || now.difference(old.attributes) != "" {
		s.changes++
		open()
		s.set(h, now)
		s.emitInts(opClose)
	}
	return s.checkStable(h)
}

func (s *sender) set(h *handle, now *inode) {
	s.emit(opSet, func(e encoder) {
		e.attributes(now.attributes)
		e.time(h.stat.Atim)
		e.stamp(now.stamp)
	})
}

// checkStable counts a file that has changed since it was opened.
func (s *sender) checkStable(h *handle) error {
	before := h.stat.Ctim
	err := h.refresh()
	if h.stat.Ctim != before {
		s.unstable++
	}
	return h.place.wrap("read", err)
}

// sendContent reads a regular file, and sends the blocks and holes that old lacks. It calls open before it sends any.
func (s *sender) sendContent(ctx context.Context, h *handle, now, old *inode, open func()) (err error) {
	if now.size != old.size {
		open()
		s.emitInts(opResize, now.size)
	}
	d := contentDiff{sender: s, open: open, old: old.blocks}
	if now.blocks, err = s.hasher.readBlocks(ctx, h, d.sendChunk); err != nil {
		return err
	}
	d.skipTo(now.size)
	return nil
}

// contentDiff compares the blocks of one file, in order.
type contentDiff struct {
	*sender
	open   func()
	old    []block // the destination's blocks, without some that end before offset
	offset int64   // everything before it is equal
}

// nextOld returns the destination's first block that ends after d.offset.
func (d *contentDiff) nextOld() (b block, found bool) {
	for ; len(d.old) > 0; d.old = d.old[1:] {
		if d.old[0].end() > d.offset {
			return d.old[0], true
		}
	}
	return block{}, false
}

// skipTo passes a hole of the source.
func (d *contentDiff) skipTo(offset int64) {
	if b, found := d.nextOld(); found && offset > d.offset && b.offset < offset {
		d.open()
		d.emitInts(opPunch, d.offset, offset-d.offset)
	}
	d.offset = offset
}

// sendChunk is a chunkVisitor. It sends each run of changed blocks in one operation.
func (d *contentDiff) sendChunk(blocks []block, data []byte) {
	base := blocks[0].offset
	d.skipTo(base)
	start := base // of the current run
	for _, b := range blocks {
		if old, _ := d.nextOld(); old == b {
			d.write(start, data[start-base:b.offset-base])
			start = b.end()
		}
		d.offset = b.end()
	}
	d.write(start, data[start-base:])
	d.done.Add(int64(len(data)))
}

func (d *contentDiff) write(offset int64, data []byte) {
	if len(data) == 0 {
		return
	}
	d.open()
	d.emit(opWrite, func(e encoder) {
		e.int(offset, int64(len(data)))
		e.raw(data)
	})
}
