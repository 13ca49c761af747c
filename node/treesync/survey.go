package treesync

import (
	"context"
	"errors"

	"golang.org/x/sys/unix"
)

// statBlockSize is the unit of Stat_t.Blocks.
const statBlockSize = 512

// survey adds up the data below dir, without reading it. With flagMakeRoom, it also deletes from old, and from the
// destination, all that is gone or has shrunk. Otherwise data that has moved to an earlier name might never fit. old
// may be nil.
func (s *sender) survey(ctx context.Context, dir *handle, old *inode, counted map[fileID]bool) error {
	if s.flags&flagMakeRoom == 0 {
		old = nil
	}
	names, err := dir.names()
	if err != nil {
		return err
	}
	var kept []entry
	for _, name := range names {
		keep, err := s.surveyEntry(ctx, dir, entry{name, old.child(name)}, counted)
		if err != nil && !errors.Is(err, errSkipped) {
			return err
		}
		if keep {
			kept = append(kept, entry{name, old.child(name)})
		}
	}
	if old != nil {
		before := old.entries
		old.entries = kept
		for _, e := range before {
			if old.child(e.name) == nil {
				s.remove(e.name)
			}
		}
	}
	return nil
}

// surveyEntry reports whether the destination has the entry, and may keep it.
func (s *sender) surveyEntry(ctx context.Context, dir *handle, old entry, counted map[fileID]bool) (bool, error) {
	h, err := s.openEntry(ctx, dir, old.name)
	if err != nil {
		return false, err
	}
	defer h.close()
	keep := old.inode != nil && old.kind == h.kind()
	switch {
	case h.kind() == unix.S_IFDIR && keep:
		s.emitName(opOpen, old.name)
		defer s.emitInts(opClose)
		return true, s.survey(ctx, h, old.inode, counted)
	case h.kind() == unix.S_IFDIR:
		return false, s.survey(ctx, h, nil, counted)
	}
	size := min(h.stat.Size, h.stat.Blocks*statBlockSize)
	if !counted[h.id()] {
		s.total.Add(size)
	}
	if h.hasLinks() {
		counted[h.id()] = true
	}
	return keep && old.dataBytes() <= size, nil
}
