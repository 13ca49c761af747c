package storage

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/host"
)

const (
	// SizeParameter is the parameter of a StorageClass that says whether a volume's size is enforced.
	SizeParameter = dockeropts.SizeAttribute
	// UnlimitedSize is the value of SizeParameter that lets a volume grow until the node's disk is full.
	UnlimitedSize = dockeropts.OpenSize
)

// isUnlimited reports whether a volume's size is not enforced.
func isUnlimited(pv *corev1.PersistentVolume) bool {
	return pv.Spec.CSI != nil && pv.Spec.CSI.VolumeAttributes[SizeParameter] == UnlimitedSize
}

func capacity(pv *corev1.PersistentVolume) int64 { return pv.Spec.Capacity.Storage().Value() }

// limitNewVolume enforces the size of a new volume: by a project quota if the file system supports them, and otherwise
// by an image file. Quotas are preferred because synced writes take longer in an image.
func (s *Store) limitNewVolume(ctx context.Context, dir string, size int64) error {
	if quotaErr := s.checkQuotas(dir); quotaErr != nil {
		return createImage(ctx, dir, size)
	}
	return limitDirectory(dir, size)
}

// enforceSize raises a volume's size limit to size bytes. It never shrinks a volume, and does nothing for a volume
// without a limit. It is not an error if the kernel refuses to enlarge a mounted image.
func (s *Store) enforceSize(ctx context.Context, dir string, size int64) error {
	switch {
	case exists(filepath.Join(dir, imageFile)):
		if err := growImage(ctx, dir, size); err != nil && !host.IsMountPoint(filepath.Join(dir, mountDir)) {
			return err
		}
	case exists(filepath.Join(dir, projectFile)):
		if err := s.checkQuotas(dir); err != nil {
			return err
		}
		return limitDirectory(dir, size)
	}
	return nil
}

// currentCapacity returns a volume's current capacity.
func currentCapacity(dir string, pv *corev1.PersistentVolume) (resource.Quantity, error) {
	image := filepath.Join(dir, imageFile)
	if !exists(image) {
		return *pv.Spec.Capacity.Storage(), nil
	}
	b, err := readSuperblock(image) // the image file is larger than its file system if a resize was refused
	if err != nil || b.fills(capacity(pv)) {
		return *pv.Spec.Capacity.Storage(), err
	}
	return *resource.NewQuantity(int64(b.blocks()*b.blockSize()), resource.BinarySI), nil
}

// withRecordedCapacity returns pv with the capacity that Grow has recorded, if that is larger. A container that
// restarts brings the volume as it was when its Pod started.
func withRecordedCapacity(dir string, pv *corev1.PersistentVolume) *corev1.PersistentVolume {
	recorded, err := readRecord(dir)
	if err != nil || capacity(recorded) <= capacity(pv) {
		return pv
	}
	larger := *pv
	larger.Spec.Capacity = recorded.Spec.Capacity
	return &larger
}

// IsGrowing reports whether a volume is smaller than a Grow has requested.
func (s *Store) IsGrowing(name string) bool {
	dir, err := s.volumeDir(name)
	if err != nil {
		return false
	}
	pv, err := readRecord(dir)
	return err == nil && isGrowing(dir, pv)
}

func isGrowing(dir string, pv *corev1.PersistentVolume) bool {
	size, err := currentCapacity(dir, pv)
	return err == nil && size.Value() < capacity(pv)
}

// FinishGrowing completes a Grow that is pending because the kernel could not enlarge the mounted image. It waits for
// up to timeout until no container has the image mounted. After a failure, the volume is still usable at its old size,
// unless it is half resized.
func (s *Store) FinishGrowing(ctx context.Context, name string, timeout time.Duration) error {
	dir, err := s.volumeDir(name)
	if err != nil {
		return err
	}
	defer s.locks.Lock(name)()
	pv, err := readRecord(dir)
	if err != nil || !isGrowing(dir, pv) {
		return err
	}
	if err := unmountImage(dir); err != nil {
		return err
	}
	if err = waitDetached(ctx, filepath.Join(dir, imageFile), timeout); err == nil {
		err = growImage(ctx, dir, capacity(pv))
	}
	if exists(filepath.Join(dir, undoFile)) {
		return err
	}
	return errors.Join(err, mountImage(dir))
}
