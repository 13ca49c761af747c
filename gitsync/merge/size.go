package merge

import (
	"context"
	"fmt"
	"path"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/object"
)

// sizeCounter counts what a merge changes.
type sizeCounter struct {
	*merger
	entries int
	bytes   int64
}

// countDir returns a LimitError if too much differs between two versions of a directory.
func (s *sizeCounter) countDir(ctx context.Context, dir string, before, after plumbing.Hash) error {
	if before == after {
		return nil
	}
	oldEntries, err := s.readTree(ctx, dir, before)
	if err != nil {
		return err
	}
	newEntries, err := s.readTree(ctx, dir, after)
	if err != nil {
		return err
	}
	for name, entry := range newEntries {
		if sameEntry(entry, oldEntries[name]) {
			continue
		}
		s.entries++
		if s.entries > MaxFiles {
			return &LimitError{fmt.Sprintf("it changes more than %d files", MaxFiles)}
		}
		if err := s.countEntry(ctx, path.Join(dir, name), oldEntries[name], entry); err != nil {
			return err
		}
	}
	return nil
}

func (s *sizeCounter) countEntry(ctx context.Context, entryPath string, before, after object.TreeEntry) error {
	switch after.Mode {
	case filemode.Submodule: // it is in another repository
		return nil
	case filemode.Dir:
		if before.Mode != filemode.Dir {
			before.Hash = plumbing.ZeroHash
		}
		return s.countDir(ctx, entryPath, before.Hash, after.Hash)
	}
	size, err := s.objects.EncodedObjectSize(after.Hash)
	if err != nil {
		return fmt.Errorf("read file %s: %w", after.Hash, err)
	}
	s.bytes += size
	if s.bytes > MaxBytes {
		return &LimitError{fmt.Sprintf("it changes more than %d MiB of files", MaxBytes>>20)}
	}
	return nil
}
