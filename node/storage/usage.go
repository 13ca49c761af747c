package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/node/host"
)

var errBusy = errors.New("the volume is being changed")

// Names returns the names of all volumes whose data is here.
func (s *Store) Names() (names []string, _ error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), ".") {
			names = append(names, entry.Name())
		}
	}
	return names, nil
}

// Usage measures a volume, whether or not it is mounted. It does not set the name, and does not wait for a Grow.
func (s *Store) Usage(name string) (usage.Volume, error) {
	dir, err := s.volumeDir(name)
	if err != nil {
		return usage.Volume{}, err
	}
	unlock, free := s.locks.TryLock(name) // an image cannot be unmounted while it is being measured
	if !free {
		return usage.Volume{}, errBusy
	}
	defer unlock()
	switch image, point := filepath.Join(dir, imageFile), filepath.Join(dir, mountDir); {
	case !exists(image):
		used, err := UsageAt(filepath.Join(dir, dataDir))
		used.Shared = !exists(filepath.Join(dir, projectFile))
		return used, err
	case host.IsMountPoint(point):
		used, err := UsageAt(point)
		used.Aborted = isAborted(dir)
		return used, err
	default:
		b, err := readSuperblock(image)
		if err != nil {
			return usage.Volume{}, err
		}
		return b.usage(), nil
	}
}

// UsageAt measures the file system that holds a path, or the project quota that applies to it. It may block for as long
// as a network share does not respond.
func UsageAt(path string) (usage.Volume, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(path, &stat); err != nil {
		return usage.Volume{}, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	size := uint64(stat.Frsize)
	used := stat.Blocks - min(stat.Bfree, stat.Blocks)
	usedInodes := stat.Files - min(stat.Ffree, stat.Files)
	return usage.Volume{
		Bytes:  usage.Space{Capacity: stat.Blocks * size, Used: used * size, Available: stat.Bavail * size},
		Inodes: usage.Space{Capacity: stat.Files, Used: usedInodes, Available: stat.Files - usedInodes},
	}, nil
}
