package storage

import (
	"context"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

const (
	// SizeParameter is the parameter of a StorageClass that says whether a volume's size is enforced.
	SizeParameter = "size"
	// OpenSize is the value of SizeParameter that lets a volume grow until the node's disk is full.
	OpenSize = "open"
)

// open reports whether a volume's size is not enforced.
func open(pv *corev1.PersistentVolume) bool {
	return pv.Spec.CSI != nil && pv.Spec.CSI.VolumeAttributes[SizeParameter] == OpenSize
}

func capacity(pv *corev1.PersistentVolume) int64 { return pv.Spec.Capacity.Storage().Value() }

// limit enforces the size of a new volume: by a project quota if the file system supports them, and otherwise by an
// image file. Quotas are preferred because synced writes take longer in an image.
func (s *Store) limit(ctx context.Context, dir string, size int64) error {
	if noQuotas := s.quotas(dir); noQuotas != nil {
		return makeImage(ctx, dir, size)
	}
	return limitDirectory(dir, size)
}

// enforce makes sure that a volume may take up size bytes, and no more if its size is enforced. It never makes a volume
// smaller. The kernel may refuse to enlarge a mounted image, which is not an error.
func (s *Store) enforce(ctx context.Context, dir string, size int64) error {
	switch {
	case exists(filepath.Join(dir, imageFile)):
		if err := grow(ctx, dir, size); err != nil && !IsMountPoint(filepath.Join(dir, mountDir)) {
			return err
		}
	case exists(filepath.Join(dir, projectFile)):
		if err := s.quotas(dir); err != nil {
			return err
		}
		return limitDirectory(dir, size)
	}
	return nil
}

// present returns a volume's current capacity.
func present(dir string, pv *corev1.PersistentVolume) (resource.Quantity, error) {
	image := filepath.Join(dir, imageFile)
	if !exists(image) {
		return *pv.Spec.Capacity.Storage(), nil
	}
	size, err := imageSize(image)
	if err != nil || size >= capacity(pv) {
		return *pv.Spec.Capacity.Storage(), err
	}
	return *resource.NewQuantity(size, resource.BinarySI), nil
}
