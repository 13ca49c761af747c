package runtime

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// VolumeData gives the agent access to the files of volumes, for backups, restores and moves.
//
// A new volume is first staged. A staged volume survives a restart, but is not listed and cannot be mounted by a Pod.
// If the kernel has lost a write to it, StageVolume or PublishVolume deletes it and returns an error.
type VolumeData interface {
	// OpenVolume returns the directory with the files of a volume. It never creates a volume. The directory stays
	// available until release is called, even if the volume's Pods stop.
	OpenVolume(ctx context.Context, pv *corev1.PersistentVolume) (dir string, release func(), err error)
	// SnapshotVolume is like OpenVolume, but returns a point-in-time copy, which release deletes. The error is
	// ErrNoSnapshots if the file system cannot make one.
	SnapshotVolume(ctx context.Context, pv *corev1.PersistentVolume) (dir string, release func(), err error)
	// CreateScratch creates an empty directory on the disk of the local volumes.
	CreateScratch(ctx context.Context) (Scratch, error)
	// VolumeInUse reports whether a Pod on this node has containers that use a volume.
	VolumeInUse(ctx context.Context, name string) (bool, error)
	// SealVolume durably sets a volume's object.ReplacedByAnnotation, and its generation to that of pv. From then on,
	// a Pod can mount the volume only if a server sends it with a higher generation. That removes the seal. The error
	// is ErrVolumeInUse if a Pod uses the volume, and ErrSealOutdated if it already has a higher generation than pv.
	SealVolume(ctx context.Context, pv *corev1.PersistentVolume, replacedBy string) error
	// RecordDataLosses durably adds losses to those that are stored with a volume's data.
	RecordDataLosses(ctx context.Context, name string, losses []object.DataLoss) error

	// StageVolume returns the directory of a staged volume, which it creates if necessary. The error is
	// ErrPublished if the volume is already published.
	StageVolume(ctx context.Context, pv *corev1.PersistentVolume) (dir string, err error)
	// PublishVolume writes a staged volume to disk, and atomically makes it an ordinary volume. It stores pv with the
	// data. It does nothing if the volume is already published.
	PublishVolume(ctx context.Context, pv *corev1.PersistentVolume) error
	// DiscardStaged deletes all staged volumes, except for those in keep. It also removes the snapshots, scratch
	// directories and mounts that a killed agent has left behind.
	DiscardStaged(ctx context.Context, keep []string) error
}

// Scratch is a directory for a temporary copy of a volume. Only the agent can reach it, whatever mode it is given.
type Scratch struct {
	Dir    string
	Disk   func() (Disk, error) // measures the directory's disk
	Remove func() error
}

var (
	// ErrNoSnapshots is returned by SnapshotVolume.
	ErrNoSnapshots = errors.New("the volume's file system cannot make point-in-time copies")
	// ErrSealOutdated is returned by SealVolume.
	ErrSealOutdated = errors.New("the volume has been given to a Pod again")
	// ErrSealed is wrapped in the MountError for a sealed volume.
	ErrSealed = errors.New("it has been copied to another node")
	// ErrPublished is returned by StageVolume.
	ErrPublished = errors.New("the volume is already published")
	// ErrNoData is returned for a volume that no Pod has mounted yet, or whose data is gone.
	ErrNoData = errors.New("the volume has no data on this node")
)
