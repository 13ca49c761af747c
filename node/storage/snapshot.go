package storage

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Snapshot returns a read-only directory with a volume's data as of one instant, and the function that deletes it. The
// volume's image stays mounted.
//
// It needs a volume in an image, on a file system that can clone files, such as XFS or btrfs. The kernel holds back
// writes to the image during that one call, so nothing is frozen if the agent dies. A directory has no such call:
// cloning its files one by one would mix different instants.
func (s *Store) Snapshot(ctx context.Context, name string) (data string, remove func() error, err error) {
	dir, err := s.volumeDir(name)
	if err != nil {
		return "", nil, err
	}
	defer s.locks.Lock(name)()
	if !exists(filepath.Join(dir, imageFile)) {
		return "", nil, runtime.ErrNoSnapshots
	}
	live, err := s.open(ctx, dir)
	if err != nil {
		return "", nil, err
	}
	if err := SyncFileSystem(live); err != nil { // so that the clone also has what no program has synced
		return "", nil, err
	}
	snapshot, remove := s.newSnapshot()
	if data, err = mountClone(filepath.Join(dir, imageFile), snapshot); err != nil {
		return "", nil, errors.Join(err, remove())
	}
	return data, remove, nil
}

// Scratch returns an empty directory for a snapshot that the caller copies itself, and the function that deletes it.
func (s *Store) Scratch() (data string, remove func() error, err error) {
	snapshot, remove := s.newSnapshot()
	data = filepath.Join(snapshot, dataDir)
	if err := os.MkdirAll(data, ownerOnly); err != nil {
		return "", nil, errors.Join(err, remove())
	}
	return data, remove, nil
}

// newSnapshot returns the name for a directory that DiscardStaged keeps until remove is called or this process exits.
func (s *Store) newSnapshot() (dir string, remove func() error) {
	dir = filepath.Join(s.dir, snapshotPrefix+rand.Text())
	s.snapshots.Store(dir, nil)
	return dir, func() error { return s.removeSnapshot(dir) }
}

// mountClone clones an image into the new directory dir, mounts the clone, and returns its data directory.
func mountClone(image, dir string) (string, error) {
	if err := os.Mkdir(dir, ownerOnly); err != nil {
		return "", err
	}
	if err := cloneFile(image, filepath.Join(dir, imageFile)); err != nil {
		return "", err
	}
	// The loop device is writable, so the kernel replays the journal even for a read-only mount.
	if err := mountImageWith(dir, unix.MS_RDONLY|unix.MS_NODEV|unix.MS_NOSUID|unix.MS_NOEXEC, ""); err != nil {
		return "", err
	}
	return existingPath(filepath.Join(dir, mountDir, dataDir))
}

// cloneFile atomically creates a file that shares its blocks with another.
func cloneFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, imageMode)
	if err != nil {
		return err
	}
	defer out.Close()
	err = unix.IoctlFileClone(int(out.Fd()), int(in.Fd()))
	if slices.Contains([]error{unix.EOPNOTSUPP, unix.ENOTTY, unix.EXDEV, unix.EINVAL}, err) {
		return runtime.ErrNoSnapshots
	}
	if err != nil {
		return fmt.Errorf("clone %s: %w", from, err)
	}
	return nil
}

// removeSnapshot deletes a snapshot, even if a process still reads it. After a failure, DiscardStaged tries again.
func (s *Store) removeSnapshot(dir string) error {
	defer s.snapshots.Delete(dir)
	return host.UnmountAndRemove(dir)
}
