package storage

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
)

// adoptedFile, in a volume's directory, holds its Adopted. It has names only, so Erase cannot reach their data.
const adoptedFile = "adopted.json"

// Whole is the key in Adopted for the root of a volume.
const Whole = "."

// Adopted maps directories of a volume to the Docker volumes that hold their files instead.
type Adopted map[string]string

// Adopted returns the Docker volumes that a volume has adopted. It returns nil if there is no such volume.
func (s *Store) Adopted(name string) (adopted Adopted, _ error) {
	dir, err := s.volumeDir(name)
	if err != nil {
		return nil, err
	}
	err = atomicfile.ReadJSON(filepath.Join(dir, adoptedFile), &adopted)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read volume %s: %w", name, err)
	}
	return adopted, nil
}

// SetAdopted durably records the Docker volumes that an existing volume has adopted.
func (s *Store) SetAdopted(name string, adopted Adopted) error {
	dir, err := s.volumeDir(name)
	if err != nil {
		return err
	}
	raw, _ := json.Marshal(adopted) // only strings
	defer s.locks.Lock(name)()
	return atomicfile.ReplaceFile(filepath.Join(dir, adoptedFile), raw)
}

// Combine returns a read-only directory that shows a volume's data, with other directories of the host in place of
// some of its own. parts maps the latter to the former. Like a snapshot, it is removed after a crash.
func (s *Store) Combine(data string, parts map[string]string) (dir string, remove func() error, err error) {
	parent := filepath.Join(s.dir, snapshotPrefix+rand.Text())
	s.snapshots.Store(parent, nil)
	remove = func() error { return s.removeSnapshot(parent) }
	dir = filepath.Join(parent, dataDir)
	if err = os.MkdirAll(dir, ownerOnly); err == nil {
		err = bindParts(data, dir, parts)
	}
	if err != nil {
		return "", nil, errors.Join(err, remove())
	}
	return dir, remove, nil
}

func bindParts(data, dir string, parts map[string]string) error {
	if err := bindReadOnly(data, dir); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir) // containers can create symbolic links in the volume
	if err != nil {
		return err
	}
	defer root.Close()
	for _, sub := range slices.Sorted(maps.Keys(parts)) {
		target, err := root.Open(sub)
		if err != nil {
			return err
		}
		path, err := os.Readlink(fmt.Sprint("/proc/self/fd/", target.Fd()))
		if err = errors.Join(err, target.Close()); err != nil {
			return err
		}
		if err := bindReadOnly(parts[sub], path); err != nil {
			return err
		}
	}
	return nil
}

// bindReadOnly creates a private mount. Mounts on top of a shared one would also appear on its source.
func bindReadOnly(source, target string) error {
	for _, flags := range []uintptr{unix.MS_BIND, unix.MS_PRIVATE, unix.MS_BIND | unix.MS_REMOUNT | unix.MS_RDONLY} {
		if err := unix.Mount(source, target, "", flags, ""); err != nil {
			return fmt.Errorf("mount %s: %w", source, err)
		}
	}
	return nil
}
