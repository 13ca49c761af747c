package gitsync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fsnotify/fsnotify"
)

// maxWatched is how many directories under refs/heads are watched. Polling finds the changes in the others.
const maxWatched = 1000

// watch watches the directories of HEAD and packed-refs, and refs/heads with all directories below it. Every change of
// a reference changes a file in one of them. Each event, and each overflow of the event queue, only triggers a poll.
// The type of an event is unreliable: packing references, for example, looks like deleting them.
func (s *localRepository) watch(ctx context.Context, hints chan<- struct{}) error {
	gitDir, commonDir, err := gitDirs(s.dir)
	if err != nil {
		return err
	}
	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		return fmt.Errorf("%w: %w", errNoWatch, err)
	}
	defer watcher.Close()
	roots := []string{gitDir, commonDir}
	heads := filepath.Join(commonDir, "refs", "heads")
	if err := add(watcher, slices.Concat(roots, []string{filepath.Dir(heads)}), heads); err != nil {
		return fmt.Errorf("%w: %w", errNoWatch, err)
	}
	return hintAtEach(ctx, watcher, roots, heads, hints)
}

// hintAtEach sends a hint at the start and after each event, until one of roots is removed or replaced. The first of
// roots is the one that holds HEAD.
func hintAtEach(
	ctx context.Context, watcher *fsnotify.Watcher, roots []string, heads string, hints chan<- struct{},
) error {
	gitDir := roots[0]
	self, err := os.Stat(gitDir)
	if err != nil {
		return err
	}
	check := time.NewTicker(localPoll)
	defer check.Stop()
	for {
		hint(hints)
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case event, ok := <-watcher.Events:
			if !ok {
				return fmt.Errorf("%w: the watch was closed", errNoWatch)
			}
			if event.Op.Has(fsnotify.Remove) && slices.Contains(roots, event.Name) {
				return fmt.Errorf("%s is gone", event.Name)
			}
			if err := extend(watcher, event, heads); err != nil {
				return fmt.Errorf("%w: %w", errNoWatch, err)
			}
		case <-watcher.Errors:
		case <-check.C:
			// A new repository in the same place is not being watched.
			if now, err := os.Stat(gitDir); err != nil || !os.SameFile(self, now) {
				return fmt.Errorf("%s was replaced", gitDir)
			}
		}
	}
}

// extend starts watching newly created directories: heads itself, or one below it, such as "a" for a new branch a/b.
func extend(watcher *fsnotify.Watcher, event fsnotify.Event, heads string) error {
	if !event.Op.Has(fsnotify.Create) || !strings.HasPrefix(event.Name, filepath.Dir(heads)) {
		return nil
	}
	return add(watcher, nil, heads)
}

// hint leaves a token in hints, unless there is one already.
func hint(hints chan<- struct{}) {
	select {
	case hints <- struct{}{}:
	default:
	}
}

// add watches dirs, and tree with every directory below it. Directories that disappear meanwhile are no error.
func add(watcher *fsnotify.Watcher, dirs []string, tree string) error {
	for _, dir := range dirs {
		if err := watcher.Add(dir); err != nil {
			return fmt.Errorf("watch %s: %w", dir, err)
		}
	}
	count := 0
	return filepath.WalkDir(tree, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) || err == nil && !entry.IsDir() {
			return nil
		}
		if err != nil {
			return err
		}
		if count++; count > maxWatched {
			return filepath.SkipAll
		}
		if err := watcher.Add(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("watch %s: %w", path, err)
		}
		return nil
	})
}
