package volume

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// pinsDir, in the data directory, holds a read-only bind mount for each reader of a volume that the engine has mounted.
// The engine unmounts a volume when its last container stops. Without a pin, a backup would see its files disappear.
const pinsDir = "pins"

var errNotMounted = fmt.Errorf("%w: the engine mounts it only while a Pod uses it", runtime.ErrNoData)

// pinEngineMount returns a directory with a driver's volume, and the function that removes that directory.
func (m *Manager) pinEngineMount(ctx context.Context, pv *corev1.PersistentVolume) (string, func() error, error) {
	source, err := m.engineMount(ctx, pv)
	if err != nil {
		return "", nil, err
	}
	pin := filepath.Join(m.dataDir, pinsDir, rand.Text())
	m.pins.Store(pin, nil)
	remove := func() error {
		defer m.pins.Delete(pin)
		return removePin(pin)
	}
	if err = bindReadOnly(source, pin); err == nil {
		source, err = m.engineMount(ctx, pv) // the engine may have unmounted it just before
	}
	if err == nil && !isSameDir(source, pin) {
		err = errNotMounted
	}
	if err != nil {
		return "", nil, errors.Join(err, remove())
	}
	return pin, remove, nil
}

func (m *Manager) engineMount(ctx context.Context, pv *corev1.PersistentVolume) (string, error) {
	dir, err := m.drivers.DataDir(ctx, pv)
	if err == nil && dir == "" {
		err = errNotMounted
	}
	return dir, err
}

func isSameDir(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

func bindReadOnly(source, target string) error {
	if err := os.MkdirAll(target, dirMode); err != nil {
		return err
	}
	err := unix.Mount(source, target, "", unix.MS_BIND, "")
	if err == nil {
		err = unix.Mount("", target, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
	}
	if err != nil {
		return fmt.Errorf("bind %s to %s: %w", source, target, err)
	}
	return nil
}

// removePin never deletes files: it fails if the directory is not empty after the unmount.
func removePin(pin string) error {
	_ = unix.Unmount(pin, unix.MNT_DETACH) // fails if it was never mounted
	if err := os.Remove(pin); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeStalePins removes the pins that a killed agent has left behind.
func (m *Manager) removeStalePins() error {
	entries, err := os.ReadDir(filepath.Join(m.dataDir, pinsDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		pin := filepath.Join(m.dataDir, pinsDir, entry.Name())
		if _, isLive := m.pins.Load(pin); !isLive {
			err = errors.Join(err, removePin(pin))
		}
	}
	return err
}
