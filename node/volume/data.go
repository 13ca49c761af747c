package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

var _ runtime.VolumeData = (*Manager)(nil)

func isLocal(pv *corev1.PersistentVolume) bool {
	return pv.Spec.CSI != nil && pv.Spec.CSI.Driver == provision.LocalVolumes
}

// OpenVolume implements runtime.VolumeData.
func (m *Manager) OpenVolume(ctx context.Context, pv *corev1.PersistentVolume) (string, func(), error) {
	defer m.locks.Lock(pv.Name)()
	dir, unmount, err := m.open(ctx, pv)
	if err != nil {
		return "", nil, fmt.Errorf("open volume %s: %w", pv.Name, err)
	}
	m.readers.add(pv.Name, 1)
	return dir, sync.OnceFunc(func() {
		if err := unmount(); err != nil {
			m.log.Warn("cannot unmount a volume after reading it", "volume", pv.Name, "err", err)
		}
		m.readers.add(pv.Name, -1)
		m.unmountIfUnused(pv.Name)
	}), nil
}

// open returns a volume's directory, and the function that removes the mount that only this caller uses, if any.
func (m *Manager) open(ctx context.Context, pv *corev1.PersistentVolume) (dir string, unmount func() error, err error) {
	switch source := &pv.Spec; {
	case isLocal(pv) && !m.local.Has(pv.Name):
		err = runtime.ErrNoData
	case isLocal(pv):
		return m.openLocal(ctx, pv.Name)
	case source.HostPath != nil:
		dir, err = existingDir(source.HostPath.Path)
	case source.Local != nil:
		dir, err = existingDir(source.Local.Path)
	case source.CSI != nil && source.CSI.Driver == provision.DockerVolumes, source.NFS != nil:
		return m.drivers.Open(ctx, pv)
	default:
		err = errors.New("its type is not supported by this version of the agent")
	}
	return dir, func() error { return nil }, err
}

// existingDir returns the directory that a declared path leads to.
func existingDir(path string) (string, error) {
	if !filepath.IsAbs(path) {
		return "", fmt.Errorf("%q is not an absolute path on the node", path)
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("%w: %s does not exist", runtime.ErrNoData, path)
	case err != nil:
		return "", err
	case !info.IsDir():
		return "", fmt.Errorf("%s is not a directory", path)
	}
	return filepath.EvalSymlinks(path)
}

// SnapshotVolume implements runtime.VolumeData.
func (m *Manager) SnapshotVolume(ctx context.Context, pv *corev1.PersistentVolume) (string, func(), error) {
	if adopted, err := m.local.Adopted(pv.Name); !isLocal(pv) || len(adopted) > 0 || err != nil {
		return "", nil, runtime.ErrNoSnapshots
	}
	_, release, err := m.OpenVolume(ctx, pv)
	if err != nil {
		return "", nil, err
	}
	defer release()
	dir, remove, err := m.local.Snapshot(ctx, pv.Name)
	if err != nil {
		return "", nil, fmt.Errorf("snapshot volume %s: %w", pv.Name, err)
	}
	return dir, sync.OnceFunc(func() {
		if err := remove(); err != nil {
			m.log.Warn("cannot delete a point-in-time copy", "volume", pv.Name, "err", err)
		}
	}), nil
}

// CreateScratch implements runtime.VolumeData.
func (m *Manager) CreateScratch(context.Context) (runtime.Scratch, error) {
	dir, remove, err := m.local.Scratch()
	measure := func() (runtime.Disk, error) { return host.DiskAt(dir) }
	return runtime.Scratch{Dir: dir, Disk: measure, Remove: remove}, err
}

// VolumeInUse implements runtime.VolumeData.
func (m *Manager) VolumeInUse(_ context.Context, name string) (bool, error) {
	defer m.locks.Lock(name)()
	return m.isInUse(name)
}

// SealVolume implements runtime.VolumeData.
func (m *Manager) SealVolume(_ context.Context, pv *corev1.PersistentVolume, replacedBy string) error {
	defer m.locks.Lock(pv.Name)()
	if err := m.seal(pv, replacedBy); err != nil {
		return fmt.Errorf("seal volume %s: %w", pv.Name, err)
	}
	return nil
}

func (m *Manager) seal(pv *corev1.PersistentVolume, replacedBy string) error {
	if !m.local.Has(pv.Name) {
		return runtime.ErrNoData
	}
	recorded, err := m.local.Record(pv.Name)
	if err != nil {
		return err
	}
	sealed, err := runtime.SealedRecord(recorded, pv, replacedBy)
	if err != nil {
		return err
	}
	switch used, err := m.isInUse(pv.Name); {
	case err != nil:
		return err
	case used:
		return runtime.ErrVolumeInUse
	}
	return m.local.SetRecord(sealed)
}

// RecordDataLosses implements runtime.VolumeData.
func (m *Manager) RecordDataLosses(_ context.Context, name string, losses []object.DataLoss) error {
	defer m.locks.Lock(name)()
	record, err := m.local.Record(name)
	if err != nil {
		return err
	}
	lineage.AddLosses(record, losses...)
	return m.local.SetRecord(record)
}

// StageVolume implements runtime.VolumeData.
func (m *Manager) StageVolume(ctx context.Context, pv *corev1.PersistentVolume) (string, error) {
	if !isLocal(pv) {
		return "", fmt.Errorf("stage volume %s: only volumes of %s can be staged", pv.Name, provision.LocalVolumes)
	}
	dir, err := m.local.Stage(ctx, pv)
	if err != nil {
		return "", fmt.Errorf("stage volume %s: %w", pv.Name, err)
	}
	return dir, nil
}

// PublishVolume implements runtime.VolumeData.
func (m *Manager) PublishVolume(ctx context.Context, pv *corev1.PersistentVolume) error {
	if err := m.local.Publish(ctx, pv); err != nil {
		return fmt.Errorf("publish volume %s: %w", pv.Name, err)
	}
	return nil
}

// DiscardStaged implements runtime.VolumeData.
func (m *Manager) DiscardStaged(ctx context.Context, keep []string) error {
	return errors.Join(m.local.DiscardStaged(ctx, keep), m.drivers.CloseAbandoned(ctx))
}

// readerCounts counts the callers of OpenVolume that have not released a volume. The zero value is ready to use.
type readerCounts struct {
	mu     sync.Mutex
	counts map[string]int // by volume; guarded by mu
}

func (r *readerCounts) add(name string, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[string]int{}
	}
	r.counts[name] += n
	if r.counts[name] == 0 {
		delete(r.counts, name)
	}
}

func (r *readerCounts) has(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.counts[name] > 0
}
