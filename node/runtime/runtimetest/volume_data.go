package runtimetest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// fakeData is the state behind a Fake's runtime.VolumeData. It is guarded by the Fake's mu.
type fakeData struct {
	root      string // "" if volumes have no files
	snapshots bool
	staged    map[string]bool
	readers   map[string]int
}

var errNoVolumeDir = errors.New("the fake runtime's volumes have no files: call SetVolumeDir")

// SetVolumeDir gives each volume a real directory below root. Call it before any volume exists.
func (f *Fake) SetVolumeDir(root string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.data.root = root
}

// EnableSnapshots makes SnapshotVolume return a copy instead of runtime.ErrNoSnapshots.
func (f *Fake) EnableSnapshots() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.data.snapshots = true
}

// VolumeDir returns the directory of a volume, whether it is staged, published or absent.
func (f *Fake) VolumeDir(name string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.data.dirOf(name)
}

// PutVolume creates a volume as if a Pod had used it, and returns its directory. It panics if that fails.
func (f *Fake) PutVolume(pv *corev1.PersistentVolume) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.data.create(pv.Name); err != nil {
		panic(err)
	}
	f.volumes[pv.Name] = *pv.DeepCopy()
	return f.data.dirOf(pv.Name)
}

func (d *fakeData) dirOf(name string) string { return filepath.Join(d.root, name) }

func (d *fakeData) create(name string) error {
	if d.root == "" {
		return errNoVolumeDir
	}
	return os.MkdirAll(d.dirOf(name), 0o777)
}

func (d *fakeData) remove(name string) error {
	if d.root == "" {
		return nil
	}
	return os.RemoveAll(d.dirOf(name))
}

// OpenVolume implements runtime.Engine.
func (f *Fake) OpenVolume(ctx context.Context, pv *corev1.PersistentVolume) (string, func(), error) {
	if err := f.recordCall(ctx, Call{Method: "OpenVolume", Volume: pv.Name}); err != nil {
		return "", nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.checkHasFiles(pv.Name); err != nil {
		return "", nil, err
	}
	f.data.readers[pv.Name]++
	return f.data.dirOf(pv.Name), sync.OnceFunc(func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.data.readers[pv.Name]--
	}), nil
}

// checkHasFiles returns an error unless a volume has a directory. The caller holds mu.
func (f *Fake) checkHasFiles(name string) error {
	if _, exists := f.volumes[name]; !exists {
		return fmt.Errorf("open volume %s: %w", name, runtime.ErrNoData)
	}
	if f.data.root == "" {
		return errNoVolumeDir
	}
	return nil
}

// SnapshotVolume implements runtime.Engine.
func (f *Fake) SnapshotVolume(ctx context.Context, pv *corev1.PersistentVolume) (string, func(), error) {
	if err := f.recordCall(ctx, Call{Method: "SnapshotVolume", Volume: pv.Name}); err != nil {
		return "", nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.checkHasFiles(pv.Name); err != nil {
		return "", nil, err
	}
	if !f.data.snapshots {
		return "", nil, runtime.ErrNoSnapshots
	}
	dir, err := os.MkdirTemp(f.data.root, ".snapshot-")
	if err != nil {
		return "", nil, err
	}
	release := func() { _ = os.RemoveAll(dir) } // at the latest, the test removes root
	if out, err := exec.Command("cp", "-a", f.data.dirOf(pv.Name)+"/.", dir).CombinedOutput(); err != nil {
		release()
		return "", nil, fmt.Errorf("snapshot volume %s: %w: %s", pv.Name, err, out)
	}
	return dir, release, nil
}

// CreateScratch implements runtime.Engine. Its disk is the ImageFS of SetAvailability.
func (f *Fake) CreateScratch(ctx context.Context) (runtime.Scratch, error) {
	if err := f.recordCall(ctx, Call{Method: "CreateScratch"}); err != nil {
		return runtime.Scratch{}, err
	}
	measure := func() (runtime.Disk, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.available.ImageFS, nil
	}
	dir, err := os.MkdirTemp(f.VolumeDir(""), ".scratch-")
	return runtime.Scratch{Dir: dir, Disk: measure, Remove: func() error { return os.RemoveAll(dir) }}, err
}

// VolumeInUse implements runtime.Engine.
func (f *Fake) VolumeInUse(ctx context.Context, name string) (bool, error) {
	if err := f.recordCall(ctx, Call{Method: "VolumeInUse", Volume: name}); err != nil {
		return false, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.isInUse(name), nil
}

// SealVolume implements runtime.Engine.
func (f *Fake) SealVolume(ctx context.Context, pv *corev1.PersistentVolume, replacedBy string) error {
	if err := f.recordCall(ctx, Call{Method: "SealVolume", Volume: pv.Name}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	recorded, exists := f.volumes[pv.Name]
	sealed, err := runtime.SealedRecord(&recorded, pv, replacedBy)
	switch {
	case !exists:
		err = runtime.ErrNoData
	case err == nil && f.isInUse(pv.Name):
		err = runtime.ErrVolumeInUse
	}
	if err != nil {
		return fmt.Errorf("seal volume %s: %w", pv.Name, err)
	}
	f.volumes[pv.Name] = *sealed
	return nil
}

// StageVolume implements runtime.Engine.
func (f *Fake) StageVolume(ctx context.Context, pv *corev1.PersistentVolume) (string, error) {
	if err := f.recordCall(ctx, Call{Method: "StageVolume", Volume: pv.Name}); err != nil {
		return "", err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, exists := f.volumes[pv.Name]; exists {
		return "", fmt.Errorf("stage volume %s: %w", pv.Name, runtime.ErrPublished)
	}
	if err := f.data.create(pv.Name); err != nil {
		return "", err
	}
	f.data.staged[pv.Name] = true
	return f.data.dirOf(pv.Name), nil
}

// PublishVolume implements runtime.Engine.
func (f *Fake) PublishVolume(ctx context.Context, pv *corev1.PersistentVolume) error {
	if err := f.recordCall(ctx, Call{Method: "PublishVolume", Volume: pv.Name}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch _, exists := f.volumes[pv.Name]; {
	case exists:
		return nil
	case !f.data.staged[pv.Name]:
		return fmt.Errorf("volume %s is not staged: %w", pv.Name, fs.ErrNotExist)
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	delete(f.data.staged, pv.Name)
	f.volumes[pv.Name] = *pv.DeepCopy()
	return nil
}

// DiscardStaged implements runtime.Engine.
func (f *Fake) DiscardStaged(ctx context.Context, keep []string) error {
	if err := f.recordCall(ctx, Call{Method: "DiscardStaged"}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var errs []error
	for name := range f.data.staged {
		if !slices.Contains(keep, name) {
			delete(f.data.staged, name)
			errs = append(errs, f.data.remove(name))
		}
	}
	return errors.Join(errs...)
}
