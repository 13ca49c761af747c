//go:build integration

package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// storeOn returns an empty store on a new file system.
func storeOn(t *testing.T, fileSystem string) *Store {
	t.Helper()
	image, dir := filepath.Join(t.TempDir(), "disk"), t.TempDir()
	for _, command := range [][]string{
		{"truncate", "--size", "400M", image},
		{"mkfs." + fileSystem, "-q", image},
		{"mount", "-o", "loop", image, dir},
	} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command[0], err, out)
		}
	}
	t.Cleanup(func() { check(t, errors.Join(host.UnmountBelow(dir), syscall.Unmount(dir, syscall.MNT_DETACH))) })
	return New(filepath.Join(dir, "volumes"))
}

func wantEntries(t *testing.T, s *Store, want int) {
	t.Helper()
	if entries, err := os.ReadDir(s.dir); len(entries) != want {
		t.Errorf("the store has %v (%v), want %d entries", entries, err, want)
	}
}

// countUp writes increasing numbers to the files a and b, in that order, and syncs each write. It sends on started
// after the first round.
func countUp(ctx context.Context, dir string, started chan<- struct{}) error {
	for n := 1; ctx.Err() == nil; n++ {
		for _, name := range []string{"a", "b"} {
			f, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_WRONLY, 0o600)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(f, "%09d", n)
			if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
				return err
			}
		}
		if n == 1 {
			started <- struct{}{}
		}
	}
	return nil
}

func readNumber(t *testing.T, dir, name string) int {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join(dir, name))
	check(t, err)
	n, err := strconv.Atoi(string(raw))
	check(t, err)
	return n
}

func TestSnapshotShowsOneInstantOfABusyVolume(t *testing.T) {
	for _, fileSystem := range []string{"xfs", "btrfs"} {
		t.Run(fileSystem, func(t *testing.T) {
			s := storeOn(t, fileSystem)
			live := mount(t, s, volumeOf("data", "32Mi", ""))
			ctx, stop := context.WithCancel(t.Context())
			started, done := make(chan struct{}, 1), make(chan error, 1)
			go func() { done <- countUp(ctx, live, started); close(started) }()
			defer func() { stop(); check(t, <-done) }()
			<-started
			for round := range 3 {
				write(t, live, "unsynced", strconv.Itoa(round))
				dir, remove, err := s.Snapshot(t.Context(), "data")
				check(t, err)
				write(t, live, "unsynced", "later")
				check(t, SyncFileSystem(live))
				check(t, s.DiscardStaged(t.Context(), nil)) // must spare a snapshot that is in use
				wantFile(t, dir, "unsynced", strconv.Itoa(round))
				if a, b := readNumber(t, dir, "a"), readNumber(t, dir, "b"); a != b && a != b+1 {
					t.Errorf("a = %d and b = %d never existed together", a, b)
				}
				if err := os.Remove(filepath.Join(dir, "a")); !errors.Is(err, syscall.EROFS) {
					t.Errorf("change the snapshot: %v, want %v", err, syscall.EROFS)
				}
				check(t, remove())
			}
			wantEntries(t, s, 1)
		})
	}
}

func TestSnapshotNeedsAnImageThatCanBeCloned(t *testing.T) {
	for fileSystem, size := range map[string]string{"ext4": "", "xfs": UnlimitedSize} {
		s := storeOn(t, fileSystem)
		mount(t, s, volumeOf("data", "16Mi", size))
		if _, _, err := s.Snapshot(t.Context(), "data"); !errors.Is(err, runtime.ErrNoSnapshots) {
			t.Errorf("size %q on %s: %v, want %v", size, fileSystem, err, runtime.ErrNoSnapshots)
		}
		wantEntries(t, s, 1)
	}
}

func TestLeftoversOfAKilledAgentAreDiscarded(t *testing.T) {
	s := storeOn(t, "xfs")
	live := mount(t, s, volumeOf("data", "16Mi", ""))
	write(t, live, "f", "kept")
	_, _, err := s.Snapshot(t.Context(), "data")
	check(t, err)
	_, err = s.Stage(t.Context(), volumeOf("copy", "16Mi", ""))
	check(t, err)
	for _, prefix := range []string{newPrefix, erasedPrefix} {
		check(t, os.MkdirAll(filepath.Join(s.dir, prefix+"other", dataDir), ownerOnly))
	}
	check(t, New(s.dir).DiscardStaged(t.Context(), nil))
	wantEntries(t, s, 1)
	wantFile(t, live, "f", "kept")
}
