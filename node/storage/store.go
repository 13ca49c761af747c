// Package storage keeps the data of volumes that outlive Pods, on the node that they are tied to. Each volume has a
// directory of its own, which holds the data and a copy of the PersistentVolume as received from a server. Only Erase
// ever deletes data. Start at Store.Mount.
package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime/keyedmutex"
)

// Entries in a volume's directory. The way its size is enforced is chosen at creation and never changes.
const (
	recordFile  = "volume.json" // the PersistentVolume
	dataDir     = "data"        // the data; in an image, the directory with the data
	projectFile = "project"     // the project ID, if a project quota enforces the size
	imageFile   = "image"       // the ext4 image with the data, if an image enforces the size
	mountDir    = "mount"       // where the image is mounted
)

// Name prefixes of directories that are not volumes. No volume's name starts with a dot.
const (
	stagedPrefix   = ".staged-"
	snapshotPrefix = ".snapshot-"
	newPrefix      = ".new-"
	erasedPrefix   = ".erased-"
)

const (
	ownerOnly     = 0o700
	worldWritable = 0o777 // in a new volume any user may write, as in an emptyDir
)

// ErrInUse means that a container still uses a volume.
var ErrInUse = errors.New("the volume is still in use by a container")

// Store holds the volumes of one cluster on this node. It is safe for concurrent use, but there must be only one Store
// per directory. All its state is in that directory.
type Store struct {
	dir         string
	locks       keyedmutex.Map     // by the volume's name
	snapshots   sync.Map           // has the directory of each snapshot that is in use as a key
	checkQuotas func(string) error // checkProjectQuotas, except in tests that simulate a disk without quotas
}

// New returns the store in a directory, which need not exist.
func New(dir string) *Store { return &Store{dir: dir, checkQuotas: checkProjectQuotas} }

// volumeDir returns the directory of a volume.
func (s *Store) volumeDir(name string) (string, error) {
	if name == "" || strings.HasPrefix(name, ".") || filepath.Base(name) != name {
		return "", fmt.Errorf("volume name %q is not a valid directory name", name)
	}
	return filepath.Join(s.dir, name), nil
}

// Mount returns the directory with a volume's data. It creates the volume if it does not exist on this node, and
// enlarges it if needed. An image that is already mounted may stay below the requested size: see Grow.
func (s *Store) Mount(ctx context.Context, pv *corev1.PersistentVolume) (string, error) {
	dir, err := s.volumeDir(pv.Name)
	if err != nil {
		return "", err
	}
	defer s.locks.Lock(pv.Name)()
	switch _, err = os.Stat(dir); {
	case errors.Is(err, fs.ErrNotExist) && exists(s.stagedDir(pv.Name)):
		err = fmt.Errorf("volume %s is still being filled", pv.Name)
	case errors.Is(err, fs.ErrNotExist):
		err = s.create(ctx, pv, dir)
	case err == nil:
		pv = withRecordedCapacity(dir, pv)
		err = writeRecord(dir, pv)
	}
	if err != nil {
		return "", err
	}
	return s.mountData(ctx, dir, capacity(pv))
}

// Open is like Mount for a volume that exists, and leaves its record unchanged.
func (s *Store) Open(ctx context.Context, name string) (string, error) {
	dir, err := s.volumeDir(name)
	if err != nil {
		return "", err
	}
	defer s.locks.Lock(name)()
	return s.open(ctx, dir)
}

func (s *Store) open(ctx context.Context, dir string) (string, error) {
	pv, err := readRecord(dir)
	if err != nil {
		return "", err
	}
	return s.mountData(ctx, dir, capacity(pv))
}

// mountData enforces a volume's size, mounts its image if it has one, and returns the directory with the data.
func (s *Store) mountData(ctx context.Context, dir string, size int64) (string, error) {
	if err := s.enforceSize(ctx, dir, size); err != nil {
		return "", fmt.Errorf("cannot enforce the volume's size: %w", err)
	}
	if !exists(filepath.Join(dir, imageFile)) {
		return existingPath(filepath.Join(dir, dataDir))
	}
	if err := mountImage(dir); err != nil {
		return "", err
	}
	return existingPath(filepath.Join(dir, mountDir, dataDir))
}

// DataPath returns the directory that Mount has returned for a volume. It mounts nothing.
func (s *Store) DataPath(name string) (string, error) {
	dir, err := s.volumeDir(name)
	if exists(filepath.Join(dir, imageFile)) {
		dir = filepath.Join(dir, mountDir)
	}
	return filepath.Join(dir, dataDir), err
}

// existingPath returns a path if it exists. A missing directory is never recreated, because that would hide the loss of
// its data.
func existingPath(path string) (string, error) {
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("the volume's data is missing: %w", err)
	}
	return path, nil
}

// create builds a volume under a temporary name and renames it, so that a crash never leaves a partial volume.
func (s *Store) create(ctx context.Context, pv *corev1.PersistentVolume, dir string) error {
	next := filepath.Join(s.dir, newPrefix+pv.Name)
	if err := s.removeDir(next); err != nil { // left by a crash; no container has ever seen it
		return err
	}
	if err := os.MkdirAll(next, ownerOnly); err != nil {
		return err
	}
	data := filepath.Join(next, dataDir)
	err := errors.Join(os.Mkdir(data, worldWritable), os.Chmod(data, rootMode(pv)))
	if err == nil && !isUnlimited(pv) {
		err = s.limitNewVolume(ctx, next, capacity(pv))
	}
	if err == nil {
		err = writeRecord(next, pv)
	}
	if err == nil {
		err = os.Rename(next, dir)
	}
	if err != nil {
		return errors.Join(err, s.removeDir(next))
	}
	return atomicfile.SyncDir(s.dir)
}

// rootMode returns the mode of a new volume's root directory.
func rootMode(pv *corev1.PersistentVolume) fs.FileMode {
	if pv.Spec.CSI != nil {
		if mode, err := strconv.ParseUint(pv.Spec.CSI.VolumeAttributes[dockeropts.RootModeAttribute], 8,
			9); err == nil {
			return fs.FileMode(mode)
		}
	}
	return worldWritable
}

// Has reports whether there is a volume of that name.
func (s *Store) Has(name string) bool {
	dir, err := s.volumeDir(name)
	return err == nil && exists(dir)
}

// List returns all volumes whose data is here, with their current capacity. If some volumes cannot be read, it returns
// the remaining volumes and an error.
func (s *Store) List() (volumes []corev1.PersistentVolume, err error) {
	names, err := s.Names()
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	var errs []error
	for _, name := range names {
		dir := filepath.Join(s.dir, name)
		pv, err := readRecord(dir)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if size, err := currentCapacity(dir, pv); err == nil {
			pv.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: size}
		}
		volumes = append(volumes, *pv)
	}
	return volumes, errors.Join(errs...)
}

// Grow enlarges a volume to at least size, and returns its current capacity. If the kernel refuses to enlarge a mounted
// image, the capacity is unchanged, and the first Mount after an Unmount enlarges it.
func (s *Store) Grow(ctx context.Context, name string, size resource.Quantity) (resource.Quantity, error) {
	dir, err := s.volumeDir(name)
	if err != nil {
		return size, err
	}
	defer s.locks.Lock(name)()
	pv, err := readRecord(dir)
	if err != nil {
		return size, err
	}
	if pv.Spec.Capacity.Storage().Cmp(size) < 0 {
		pv.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: size}
		if err := writeRecord(dir, pv); err != nil {
			return size, err
		}
	}
	if err := s.enforceSize(ctx, dir, capacity(pv)); err != nil {
		return size, err
	}
	return currentCapacity(dir, pv)
}

// Erase deletes a volume and its data permanently. The error is ErrInUse while its image is mounted anywhere else. For
// a volume without an image, the caller must check that no container uses it. Erase does nothing if the volume does not
// exist.
func (s *Store) Erase(ctx context.Context, name string) error {
	dir, err := s.volumeDir(name)
	if err != nil {
		return err
	}
	defer s.locks.Lock(name)()
	return s.eraseDir(ctx, name, dir)
}

// eraseDir renames a volume's directory and then deletes it, so that a crash never leaves a partial volume.
func (s *Store) eraseDir(ctx context.Context, name, dir string) error {
	erased := filepath.Join(s.dir, erasedPrefix+name)
	if err := s.removeDir(erased); err != nil { // left by a crash
		return err
	}
	if !exists(dir) {
		return nil
	}
	if err := unmountAll(ctx, dir); err != nil {
		return err
	}
	if err := os.Rename(dir, erased); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(s.dir); err != nil {
		return err
	}
	return s.removeDir(erased)
}

// removeDir deletes a volume's directory, and frees its project.
func (s *Store) removeDir(dir string) error {
	if exists(filepath.Join(dir, projectFile)) && s.checkQuotas(dir) == nil {
		if err := freeProject(dir); err != nil {
			return err
		}
	}
	return os.RemoveAll(dir)
}

// Unmount unmounts a volume that no container uses.
func (s *Store) Unmount(name string) error {
	dir, err := s.volumeDir(name)
	if err != nil {
		return err
	}
	defer s.locks.Lock(name)()
	return unmountImage(dir)
}

// Release unmounts all volumes and keeps their data. The error is ErrInUse if a container still uses one.
func (s *Store) Release(ctx context.Context) error {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var errs []error
	for _, entry := range entries {
		if err := unmountAll(ctx, filepath.Join(s.dir, entry.Name())); err != nil {
			errs = append(errs, fmt.Errorf("unmount volume %s: %w", entry.Name(), err))
		}
	}
	return errors.Join(errs...)
}

// unmountAll unmounts a volume's image. It returns an error if another file system is mounted in the volume's
// directory, because deleting the directory would also delete that file system's content.
func unmountAll(ctx context.Context, dir string) error {
	if err := unmountImage(dir); err != nil {
		return err
	}
	if image := filepath.Join(dir, imageFile); exists(image) {
		if err := waitDetached(ctx, image, detachTimeout); err != nil {
			return err
		}
	}
	points, err := host.MountsBelow(dir)
	if err == nil && len(points) > 0 {
		err = fmt.Errorf("%s is mounted: %w", points[0], ErrInUse)
	}
	return err
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
