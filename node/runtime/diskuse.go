package runtime

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// DiskUse is a Pod's disk usage, excluding its images and the volumes that outlive it.
type DiskUse struct {
	Containers map[string]int64 // bytes that each running container has written outside of volumes, and its logs
	EmptyDirs  map[string]int64 // bytes by volume; excludes memory-backed volumes

	// Layers and Files say where the data is. They include containers that have stopped.
	Layers Footprint            // the containers' writable layers, which are on the disk with images
	Files  map[uint64]Footprint // logs and emptyDir volumes, by Disk.Device
}

// Footprint is the disk space and the inodes that a set of files uses.
type Footprint struct{ Bytes, Inodes int64 }

// Plus returns the sum of two footprints.
func (f Footprint) Plus(other Footprint) Footprint {
	return Footprint{Bytes: f.Bytes + other.Bytes, Inodes: f.Inodes + other.Inodes}
}

// Disk describes a file system.
type Disk struct {
	Device uint64 // identifies the file system
	Space  Share  // bytes
	Inodes Share
}

// Cleaner is the part of a Runtime that frees disk space.
type Cleaner interface {
	// UnusedImages lists the images that may be removed, least recently used first. An image is listed only if
	// this Runtime pulled, built or imported it, nobody else has tagged it, no container uses it, and none of the
	// references in needed resolves to it.
	UnusedImages(ctx context.Context, needed []string) ([]UnusedImage, error)

	// RemoveUnusedImage removes an image that UnusedImages has listed. The error is ErrImageInUse if the image has been
	// used or tagged since then, or if another image is built on it.
	RemoveUnusedImage(ctx context.Context, image UnusedImage) error

	// RemoveEmptyDirs deletes the emptyDir volumes of a Pod that has terminated.
	RemoveEmptyDirs(ctx context.Context, p *corev1.Pod) error
}

// UnusedImage is an image that may be removed.
type UnusedImage struct {
	ID     string
	Names  []string // its tags and digests
	Pulled time.Time
	Used   time.Time // when a Pod last needed it
}

// ErrImageInUse is returned by RemoveUnusedImage for an image that must stay.
var ErrImageInUse = errors.New("the image is in use")
